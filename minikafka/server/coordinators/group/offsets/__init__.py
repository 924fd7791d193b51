"""Committed offsets: commits, also in transactions, fetches and expiry."""
