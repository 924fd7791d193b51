"""Controller commands for node registration, heartbeats, log directories and unregistration."""
