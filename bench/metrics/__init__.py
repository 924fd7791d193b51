"""Measures the overhead of collecting metrics, and the effect of a scrape on other clients."""
