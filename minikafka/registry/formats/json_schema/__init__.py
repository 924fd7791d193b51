"""Parses, prints and compares JSON schemas of the drafts 4 to 2020-12."""
