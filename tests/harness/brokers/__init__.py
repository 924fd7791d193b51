"""Runs brokers and clusters, puts load on them, and inspects their files and metrics."""
