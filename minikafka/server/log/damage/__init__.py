"""Logs that are broken on disk: reading on behind damage, keeping what is cut, and skipping it."""
