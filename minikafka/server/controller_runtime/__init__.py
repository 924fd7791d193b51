"""Runs the controller as a server, and sends a node's requests to the active controller."""
