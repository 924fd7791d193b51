"""Compaction (`cleanup.policy=compact`): when a log is due, and one pass over it."""
