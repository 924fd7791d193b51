"""Runs a state machine (a shard) for each partition of an internal topic that this broker leads.

`coordinator_runtime` maps keys to partitions and follows leadership changes. `coordinator_context`
loads one shard, appends its records and sends its responses once the records are committed.
`coordinator_loader` reads the log and `partition_writer` builds the batches. `interfaces` defines
what the runtime needs from a shard and from the broker.
"""
