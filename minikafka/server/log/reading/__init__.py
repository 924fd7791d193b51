"""Reads a log by offset or by timestamp, and verifies old data before it is served."""
