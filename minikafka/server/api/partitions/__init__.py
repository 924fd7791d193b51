"""Handlers of Produce, Fetch, ListOffsets and OffsetForLeaderEpoch."""
