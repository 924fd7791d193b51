"""Writing and reading partitions: Produce, Fetch, ListOffsets, OffsetForLeaderEpoch."""
