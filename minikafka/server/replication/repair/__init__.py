"""Finds damaged replicas, and replaces them with copies from the other replicas (ADR 79).

`log_checker` reads all logs in the background. `replica_repairs` decides what a damaged replica
does, and `leader_copy` fetches its replacement.
"""
