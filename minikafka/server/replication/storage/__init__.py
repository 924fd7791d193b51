"""Manages the logs of a broker's replicas: placement, flushing, retention, compaction and moves."""
