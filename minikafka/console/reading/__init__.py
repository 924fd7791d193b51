"""Reads records for display in the console, forwards or backwards and with bounded memory use."""
