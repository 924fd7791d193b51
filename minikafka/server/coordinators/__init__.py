"""Coordinators, which are replicated state machines stored in Kafka's internal topics.

A shard is the state machine of one partition of an internal topic. `runtime` runs a shard for each
such partition that this broker leads. `decision` defines the result of an operation, and `timer`
tracks deadlines. There are three kinds of shard: `group` for groups and committed offsets
(`__consumer_offsets`), `transaction` (`__transaction_state`) and `share` (`__share_group_state`).

To add a coordinator, write a class that implements `runtime.interfaces.CoordinatorShard`, and a
function like `group_service.group_coordinators` that supplies its topic and settings. A shard uses
no clock, disk or socket. After a failover it knows only what it replays from the log.
"""
