"""A real Prometheus scrapes three nodes under load, with the files that are shipped."""
