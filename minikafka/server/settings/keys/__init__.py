"""The declarations of all keys, grouped by subject. `node` combines those that a node reads."""
