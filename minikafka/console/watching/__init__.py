"""Polls the cluster while a console page is open, caches the results and records what changed."""
