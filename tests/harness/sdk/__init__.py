"""Fixtures and scenarios for the tests of the SDK."""
