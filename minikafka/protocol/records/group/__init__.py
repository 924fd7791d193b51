"""The schemas of the keys and values in `__consumer_offsets`."""
