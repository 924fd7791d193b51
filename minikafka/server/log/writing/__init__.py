"""Flushes a log, and takes the snapshots that shorten its recovery."""
