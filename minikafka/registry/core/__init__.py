"""The schema registry's state and the logic for querying and changing it. This package does no I/O.

An operation that changes something reads the state and returns a `Decision`, which lists the
records to append to the registry's topic. The state changes only when those records are read back
from the topic and replayed (docs/design/quorum.md#decisions-and-replay).
"""
