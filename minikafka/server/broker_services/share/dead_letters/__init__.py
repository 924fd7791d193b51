"""Writes the dead letters of share groups (KIP-1191, docs/design/coordinators.md#dead-letters).

`records` builds the dead letters, and `writer` decides what to write and retries. `topics` checks,
creates and appends to dead-letter topics, and `originals` reads the failed records for groups that
ask for copies.
"""
