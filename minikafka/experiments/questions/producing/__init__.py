"""Experiments about producers."""
