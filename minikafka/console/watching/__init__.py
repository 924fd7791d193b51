"""Asks the cluster while a page is open, no more often than needed, and remembers what changed."""
