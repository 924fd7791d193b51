"""Experiments about consumer groups and share groups."""
