"""Share groups (KIP-932), the kind of modern group in which a partition can have many readers.

`heartbeat` manages the members and assignments. `partition_states` tracks which partitions have
state on the share coordinator, and only those partitions are assigned.
"""
