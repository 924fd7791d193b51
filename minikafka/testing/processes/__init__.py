"""Starts the processes of a test cluster, and sends them signals and commands."""
