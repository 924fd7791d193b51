"""Share groups (KIP-932): the `modern` groups in which a partition may have many readers.

The group coordinator keeps members and assignments (`heartbeat`), and which partitions have a state
with the share coordinator (`partition_states`); only those are assigned.
"""
