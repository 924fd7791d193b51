"""A copy of a log in another log directory, made while the log is in use (AlterReplicaLogDirs).

It lies in `<topic>-<partition>.<32 hex>-future`, as Kafka's, until it takes the place of the log.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.log.checkpoints import PARTITION_METADATA, encode_partition_metadata
from minikafka.server.log.errors import BatchAroundStartError
from minikafka.server.log.partition_directories import FUTURE_SUFFIX, name_out_of_use
from minikafka.server.log.partition_log import PartitionLog

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.server.log.directory import LogDirectory

COPIED_AT_ONCE_BYTES = 256 << 10


def create_future_log(
    directory: LogDirectory, source: PartitionLog, topic_id: UUID, unique: UUID, wall_ms: int
) -> PartitionLog:
    """Begin an empty copy of `source` in `directory`. OSError."""
    disk = directory.disk
    name = name_out_of_use(source.topic, source.partition, unique, FUTURE_SUFFIX)
    path = f"{directory.path}/{name}"
    disk.mkdir(path)
    disk.replace(f"{path}/{PARTITION_METADATA}", encode_partition_metadata(topic_id))
    return _open(directory, path, source, wall_ms)


def copy_next_batches(source: PartitionLog, future: PartitionLog, wall_ms: int) -> int:
    """Copy what comes next; how many bytes, 0 when there is nothing more.

    Raises CorruptRecordError for a damaged batch, OSError.
    """
    if future.log_end_offset < source.log_start_offset:
        future.truncate_fully_and_start_at(source.log_start_offset)
    offset, end_offset = future.log_end_offset, source.log_end_offset
    read = source.read(offset, COPIED_AT_ONCE_BYTES, max_offset=end_offset, min_one_batch=True)
    if read.region is None:
        return 0
    try:
        batches = read.region.read(0, read.size)
    finally:
        read.region.release()
    try:
        future.append_replicated(batches, wall_ms)
    except BatchAroundStartError as found:
        future.truncate_fully_and_start_at(found.base_offset)
        future.append_replicated(batches, wall_ms)
    return len(batches)


def replace_log(
    directory: LogDirectory, future: PartitionLog, source: PartitionLog, wall_ms: int
) -> PartitionLog:
    """Let a complete copy become the log of its partition in `directory`; returns it, opened anew.

    It is durable first, with its name: only then may `source` go. That blocks for as long as it
    takes to flush what has come since the last flush. OSError.
    """
    disk = directory.disk
    topic, partition = source.topic, source.partition
    disk.sync_paths_now(future.close(clean=True))
    directory.checkpoints.forget(topic, partition, durably=True)
    path = directory.log_path(topic, partition)
    disk.rename(future.directory, path)
    try:
        disk.fsync_dir_now(directory.path)
        log = _open(directory, path, source, wall_ms)
    except OSError:
        disk.rename(path, future.directory)  # there is one log of a replica, the other one
        raise
    log.may_have_gaps = source.may_have_gaps
    directory.add(log)
    return log


def _open(directory: LogDirectory, path: str, source: PartitionLog, wall_ms: int) -> PartitionLog:
    return PartitionLog.open(
        directory.disk,
        path,
        topic=source.topic,
        partition=source.partition,
        settings=source.settings,
        wall_ms=wall_ms,
        clean=True,
        producer_expiration_ms=source.producers.expiration_ms,
        log_start_offset=source.log_start_offset,
    )
