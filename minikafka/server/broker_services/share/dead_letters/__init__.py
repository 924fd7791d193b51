"""Writes the dead letters of share groups (KIP-1191, docs/design/coordinators.md#dead-letters).

`records` builds the dead letters, and `writer` decides what to write and retries. `topics` checks,
creates and appends to dead-letter topics, and `originals` reads the failed records for groups that
ask for copies.

A temporary failure is retried without limit. Kafka 4.4 gives up after five attempts, which lets the
group continue, but loses failed records during an outage, when they are hardest to reconstruct. A
permanent failure is retried only while the rest of the log fits into the window of in-flight
records. A typo in a group config would otherwise stop a group that continues in Kafka.
"""
