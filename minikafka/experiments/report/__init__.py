"""Renders stored results as charts, Markdown pages and a single HTML page."""
