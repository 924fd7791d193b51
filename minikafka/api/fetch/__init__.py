"""Fetch: its handler, and the shorter ways of requests that repeat their bytes (ADR 5)."""
