"""The partitions of a broker: as leader and as follower, and the requests that wait for them.

`replica_manager` has the partitions and their roles; `partition` is one of them, with its high
watermark and ISR. Batches are written by `appending` and read by `reading`. Requests that wait are
`delayed_fetch` and `delayed_produce`, kept in `purgatory`.

`follower` and `leader` are the two sides of replication; `storage` manages the logs.
"""
