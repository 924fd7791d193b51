"""The leader side of replication: tracks the followers' progress and maintains the ISR."""
