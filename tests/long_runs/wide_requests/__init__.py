"""Fills each array of each API up to and beyond its limit, and measures what that costs a node."""
