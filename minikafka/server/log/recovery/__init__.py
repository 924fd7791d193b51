"""Opens a log, and recovers it if the broker did not shut down cleanly."""
