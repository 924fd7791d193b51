"""Produce: its handler, and the shorter ways of requests for one partition (ADR 5, ADR 24)."""
