"""A follower's side of replication: its fetchers, their sessions, truncation."""
