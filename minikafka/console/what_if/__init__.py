"""Breaks a test cluster on purpose and tells what happens: scenes, stage and director."""
