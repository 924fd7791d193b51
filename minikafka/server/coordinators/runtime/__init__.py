"""The runtime of coordinators: a replicated state machine per led partition of an internal topic.

`coordinator_runtime` knows which partition a key belongs to and follows leadership;
`coordinator_context` loads one shard from its log, appends what it decides and gives the responses
when that is committed; `coordinator_loader` and `partition_writer` are the way from the log and to
it; `interfaces` says what a coordinator and the broker must offer.
"""
