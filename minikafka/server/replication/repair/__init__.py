"""Finds damaged replicas, and replaces them with copies from the other replicas.

`log_checker` reads all logs in the background. `damaged_replica` decides what a damaged replica
does, given the `peer_reports` about the other replicas. `replica_repairs` carries that out, and
`leader_copy` fetches the replacement.

See docs/design/replication.md#damage-and-repair.
"""
