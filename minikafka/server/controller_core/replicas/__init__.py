"""The replicas of partitions: where they are, which are in sync, which one leads."""
