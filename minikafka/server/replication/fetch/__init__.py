"""Serves the Fetch requests of consumers and followers."""
