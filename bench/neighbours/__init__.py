"""Measures how much a heavy client or a slow disk delays the other clients of a node."""
