"""A broker's partition replicas: reading, appending, replication, and delayed requests.

`replica_manager` holds the partitions and applies their leader or follower roles. `partition` is a
single replica with its high watermark and ISR. `appending` writes batches, and `delayed_produce` is
a request that waits in the `purgatory` until they are committed.

The subpackage `fetch` serves the reads of consumers and followers. `follower` and `leader`
implement the two sides of replication, `storage` manages the logs, and `repair` replaces damaged
ones.
"""
