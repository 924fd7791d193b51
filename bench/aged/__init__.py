"""Measures ordinary events on nodes whose logs hold millions of one-record batches."""
