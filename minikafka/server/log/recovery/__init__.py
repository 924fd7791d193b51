"""Opens a log, and recovers it if the broker did not shut down cleanly. Start at `log_loader`."""
