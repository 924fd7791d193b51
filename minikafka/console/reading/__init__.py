"""Reads records for people: in either direction, in bounded memory, and as text."""
