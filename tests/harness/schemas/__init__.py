"""Generates schemas, and runs real and fake schema registries."""
