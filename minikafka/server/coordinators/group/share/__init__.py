"""The group coordinator's side of share groups (KIP-932), in which several members can read the
same partition.

`heartbeat` manages the members and assignments. `partition_states` tracks which partitions have
state on the share coordinator, and only those partitions are assigned.
"""
