"""The log room: a partition's records in Kafka's own files.

    <topic>-<partition>/00000000000000000000.log         record batches, byte by byte as appended
                        00000000000000000000.index       offset → position, one entry per 4 KiB
                        00000000000000000000.timeindex   timestamp → offset
                        00000000000000000000.txnindex    aborted transactions, if there are any
                        00000000000000000000.snapshot    producer state before that offset
                        leader-epoch-checkpoint          which epoch began at which offset
                        partition.metadata               the topic id

`partition_log` is one partition's log and owns its parts: `segments`, `appending`, `reading`,
`leader_epochs`, `producers`, `unflushed_files`. `log_loader` opens it, `recovery` repairs what
a crash left, `retention` says what may go, `compaction` takes away what is superseded. `directory`
is a log directory with its lock, its checkpoints and its marker of a clean stop.

File work is synchronous (the page cache answers), fsync is awaited. What the disk refuses leaves as
OSError, and the owner takes the directory offline; what no repair can put right leaves as
`CorruptLogError`.
"""
