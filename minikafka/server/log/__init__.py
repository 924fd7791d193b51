"""Stores the records of each partition on disk, in Kafka's file formats.

    <topic>-<partition>/00000000000000000000.log         record batches, exactly as appended
                        00000000000000000000.index       offset → position, one entry per 4 KiB
                        00000000000000000000.timeindex   timestamp → offset
                        00000000000000000000.txnindex    aborted transactions, if there are any
                        00000000000000000000.txncrc      their checksum, which Kafka does not have
                        00000000000000000000.snapshot    producer state before that offset
                        00000000000000000000.damaged     the damage that was found in the segment
                        00000000000000000123.gap         marks a legitimate gap after a segment
                        .segments-0-1                    the first segment, and how many there are
                        lost-offsets-0-99                records that the only replica has lost
                        leader-epoch-checkpoint          the start offset of each leader epoch
                        partition.metadata               the topic id

Start at `partition_log`. Each group below imports only later groups, and the members of a group do
not import each other. import-linter enforces this order.

    directories/    a log directory with its lock and checkpoints, and copies that replace a log
    compaction/     removes superseded records
    repair          replaces the corrupt or missing data of an offline log

    jobs            says what happens when compaction, retention, truncation and a move meet

    partition_log   the log of one partition, which keeps the following parts consistent

    writing/        appends, flushes and takes snapshots
    reading/        finds and verifies batches, timestamps and aborted transactions
    recovery/       opens a log, truncates a torn tail, and notices lost records

    producers/      sequence numbers and open transactions, with their snapshots

    segments/       a segment with its indexes, the list of segments, its gaps, and retention

    formats/        the names and the encodings of the files
    leader_epochs   the start offset of each leader epoch
    log_state       the offsets that a log shares with its parts

    errors          the exceptions, and which disk errors are only shortages

Writes go to the page cache at once, reads pause for cold data, and fsync runs in a thread. A
disk failure raises `OSError`, and the caller then takes the directory offline, unless it is only a
lack of space or file descriptors (see `pending_operations`). Corrupt or missing records raise
`CorruptLogError` and mark their segment as damaged. The broker then replaces the log (ADR 79).
"""
