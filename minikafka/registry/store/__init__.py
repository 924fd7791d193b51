"""Keeps the registry's state in a compacted topic, which several instances may share (ADR 51)."""
