"""A broker's partition replicas: reading, appending, replication, and delayed requests.

`replica_manager` holds the partitions and applies their leader or follower roles. `partition` is a
single replica with its high watermark and ISR. `appending` writes batches and `reading` reads them.
`delayed_fetch` and `delayed_produce` are requests that wait in the `purgatory`.

The subpackages `follower` and `leader` implement the two sides of replication, `storage` manages
the logs, and `repair` replaces damaged ones.
"""
