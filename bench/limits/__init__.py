"""A benchmark that finds the largest loads that a single node can sustain."""
