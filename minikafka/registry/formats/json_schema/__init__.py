"""Parses, prints and compares JSON schemas. Drafts 4 through 2020-12 of the standard are
supported.
"""
