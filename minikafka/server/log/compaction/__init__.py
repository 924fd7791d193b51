"""Log compaction (`cleanup.policy=compact`): decides when a log is due, and compacts it."""
