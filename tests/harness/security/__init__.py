"""Generates certificates, and authenticates to simulated brokers."""
