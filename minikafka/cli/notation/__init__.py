"""Parses and formats records, times, escape sequences and partition files for the commands."""
