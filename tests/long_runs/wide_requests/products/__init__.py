"""Grows pairs of sizes whose costs multiply, and measures what they cost a node together."""
