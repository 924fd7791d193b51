"""Finds damaged replicas, and replaces them with copies from the other replicas (ADR 79).

`log_checker` reads all logs in the background. `damaged_replica` decides what a damaged replica
does, given the `peer_reports` about the other replicas. `replica_repairs` carries that out, and
`leader_copy` fetches the replacement.
"""
