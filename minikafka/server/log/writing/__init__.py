"""Appends to a log, flushes it, and takes the snapshots that shorten its recovery."""
