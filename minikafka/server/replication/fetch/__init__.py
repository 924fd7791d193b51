"""Serves the Fetch requests of consumers and followers.

    request ──> FetchedPartitions ── dirty ──> DelayedFetch ──> PartitionReader ──> PartitionLog
                   ^         ^                  │  ^   │  ^            │
                   │         └───── settle ─────┘  │   │  └─ outcome ──┘
                changed                          retry └──> response
                   │                               │
                   └────────── Purgatory ──────────┘
                                   ^
                  an append, a commit or a new leader

`FetchedPartitions` holds the partitions that a client fetches. They outlive the request in a
`FetchSession` (KIP-227), or in an `ImplicitSession` if the client asks for no session. A session
reads only its *dirty* partitions, which are those that may have something new for the client.

`DelayedFetch` is one request. It lets `PartitionReader` read each partition, and gets one of the
`outcomes` for each. It then either responds, or waits in the purgatory and reads again. The reader
checks the client's epoch and permission, and chooses the offset up to which the client may read.
It takes the records from `PartitionLog.read_recent`, or else from `PartitionLog.read_or_pause`.

Two rules ensure that a session never skips a partition that has new records:

1. Code that changes what a read would return notifies the purgatory. The purgatory calls `changed`,
   which makes the partition dirty, and then retries the waiting fetch. An idle session stops
   watching only dirty partitions, and watches them again when it reads them.
2. Only `FetchedPartitions.settle` makes a partition clean, and only after the outcome `CAUGHT_UP`.

`api.partitions.fetch` translates the requests and responses. See docs/design/requests.md#fetch.
"""
