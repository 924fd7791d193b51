"""Stores the records of each partition on disk, in Kafka's file formats.

    <topic>-<partition>/00000000000000000000.log         record batches, exactly as appended
                        00000000000000000000.index       offset → position, one entry per 4 KiB
                        00000000000000000000.timeindex   timestamp → offset
                        00000000000000000000.txnindex    aborted transactions, if there are any
                        00000000000000000000.snapshot    producer state before that offset
                        leader-epoch-checkpoint          the start offset of each leader epoch
                        partition.metadata               the topic id

`partition_log` implements the log of one partition with the help of `segments`, `appending`,
`reading`, `leader_epochs`, `producers` and `unflushed_files`. `log_loader` opens a log, and
`recovery` repairs it after a crash. `retention` selects the segments to delete, and `compaction`
removes superseded records. `jobs` says what happens when such jobs meet. `directory` manages a log
directory with its lock, checkpoints and clean shutdown marker.

Reads and writes are synchronous because they use the page cache, while fsync is asynchronous. A
disk failure raises `OSError`, and the caller then takes the directory offline, unless it is only a
lack of space or file descriptors (see `pending_operations`). Damage that cannot be repaired raises
`CorruptLogError`.
"""
