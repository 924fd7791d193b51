"""The follower side of replication: replica fetchers, their fetch sessions and log truncation."""
