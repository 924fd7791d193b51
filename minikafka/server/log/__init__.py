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
                        .skipped-0-99, .filled-0-99      what is needed to undo such a loss
                        leader-epoch-checkpoint          the start offset of each leader epoch
                        partition.metadata               the topic id

Start at `PartitionLog` in `partition_log`. The broker uses a log through its methods, and only they
change the log's offsets.

- `append` writes a batch to the last segment, and then updates that segment's indexes, the log end
  offset and the producer state. It first calls `roll` if the batch would make the segment too large
  or too old, or if the index is full.
- `read_recent` serves a fetch at the log end from the remembered positions of the newest batches.
  Any other fetch then calls `read_or_pause`, which finds a batch through the sparse offset index
  (`reading.log_reader`) and returns a byte range of the file. If that data is cold, it returns a
  read that continues in the background (`reading.pending_read`).
- `open` after a crash checks the batches that may not have been flushed, and truncates the log at
  the first one that is torn (`recovery.crash_recovery`). It then appends the batches that only the
  directory's journal has kept (`directories.journal_replay`).

Each group below imports only later groups, and the members of a group do not import each other.
import-linter enforces this order.

    directories/    a log directory with its lock, checkpoints and journal, and copies of logs
    compaction/     removes superseded records
    damage/         says whether a log is damaged, checks it in the background, and repairs it

    jobs            says what happens when compaction, retention, truncation and a move meet

    partition_log   the log of one partition, which keeps the following parts consistent

    writing/        flushes files and takes snapshots
    reading/        finds and verifies batches, timestamps and aborted transactions
    recovery/       opens a log and truncates a torn tail; losses/ handles lost and restored files

    producers/      sequence numbers and open transactions, with their snapshots

    segments/       a segment with its indexes, the list of segments, its gaps, and retention

    index_memory    the memory limit that the indexes of all logs share

    formats/        the names and the encodings of the files
    leader_epochs   the start offset of each leader epoch
    log_state       a log's offsets, as its parts and its directory see them

    errors          the exceptions, and which disk errors are only shortages

Writes go to the page cache at once, reads pause for cold data, and fsync runs in a thread. A
disk failure raises `OSError`, and the caller then takes the directory offline, unless it is only a
lack of space or file descriptors (see `pending_operations`).

Damage to flushed data is a separate subject, which a first reading can skip
(docs/design/replication.md#damage-and-repair). Opening a log notices it in
`recovery.flushed_damage` and `recovery.losses`, and reads do so in `reading.batch_verifier` and
`segments.gaps`. They all call `Segment.mark_damaged`. The broker learns of that from `damage`, and
then replaces the log.
"""
