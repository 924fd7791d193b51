"""This node's part in the metadata quorum: runs the state machine of `raft` on disk and network.

`manager` is what the rest of the node uses. `driver` steps the state machine; `log`, `peers` and
`request_handler` carry out its effects. `replay` applies records to image and controller,
`snapshots` writes and removes snapshots, `storage` formats the log directories.
"""
