"""Runs the Raft state machine from `raft_core` on a real disk and network.

The rest of the node uses `manager`. `driver` steps the state machine, and `log`, `peers` and
`request_handler` execute its effects. `replay` applies records to the metadata image and the
controller, and `snapshots` writes and deletes snapshots. `peer_checks` stops a node that does not
fit its quorum. `shortage` and `read_ahead` handle a full disk.
"""
