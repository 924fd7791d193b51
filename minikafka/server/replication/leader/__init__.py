"""A leader's side of replication: where its followers are, and which of them are in sync."""
