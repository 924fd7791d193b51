"""The commands about nodes: registration, heartbeats and sessions, log directories, leaving."""
