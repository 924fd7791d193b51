"""Metrics and tracing of a client. See docs/reference/api/observability.md."""
