"""Coordinators: replicated state machines on the partitions of Kafka's internal topics.

`decision` is what an operation comes to, `timer` keeps deadlines, `runtime` runs a shard for each
partition that this broker leads. The shards: `group`, consumer groups and committed offsets
(`__consumer_offsets`); `transaction` (`__transaction_state`); `share` (`__share_group_state`).

A further coordinator is a class with the methods of `runtime.interfaces.CoordinatorShard`, and a
function like `group_service.group_coordinators` that names its topic and settings. It is written
without clock, disk and sockets; what it replays from the log is all it knows after a failover.
"""
