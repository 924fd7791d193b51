"""Helpers that build batches and logs for the tests of the log package."""

from collections.abc import Mapping
from pathlib import Path
from random import Random
from struct import pack
from typing import Any

from minikafka.records.batch import BatchHeader, read_header
from minikafka.records.builder import build_batch
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.segments.indexing import load_timestamps
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.topic import TopicSettings

NOW_MS = 1_760_000_000_000
EXPIRATION_MS = 86_400_000


def settings(**overrides: Any) -> TopicSettings:
    """Return topic settings with unvalidated overrides, which allows tiny segments."""
    broker = BrokerSettings.parse({"node.id": "1", "process.roles": "broker,controller"} | BROKER)
    resolved = TopicSettings.resolve({}, broker)
    for name, value in overrides.items():
        setattr(resolved, name, value)
    return resolved


BROKER: Mapping[str, str] = {
    "controller.quorum.voters": "1@127.0.0.1:9093",
    "controller.listener.names": "CONTROLLER",
    "listeners": "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
    # These logs have no flusher, so a test that is about flushing sets its own count.
    "log.flush.interval.messages": str(2**63 - 1),
}


def batch(
    count: int = 1,
    *,
    size: int = 10,
    timestamp: int = NOW_MS,
    step_ms: int = 1,
    base_offset: int = 0,
    leader_epoch: int = -1,
    producer: tuple[int, int, int] = (-1, -1, -1),
    transactional: bool = False,
) -> memoryview:
    """Build a batch of `count` records of `size` bytes, with timestamps `step_ms` apart.

    `producer` is (producer id, epoch, sequence number).
    """
    records = [(timestamp + step_ms * n, b"k%d" % n, bytes(size), ()) for n in range(count)]
    producer_id, producer_epoch, base_sequence = producer
    made = build_batch(
        records,
        base_offset=base_offset,
        leader_epoch=leader_epoch,
        producer_id=producer_id,
        producer_epoch=producer_epoch,
        base_sequence=base_sequence,
        transactional=transactional,
    )
    return memoryview(bytearray(made))


def marker(
    producer_id: int,
    epoch: int,
    *,
    committed: bool,
    timestamp: int = NOW_MS,
    coordinator_epoch: int = 0,
) -> memoryview:
    """Build the control batch that ends a transaction."""
    key, value = pack(">hh", 0, int(committed)), pack(">hi", 0, coordinator_epoch)
    made = build_batch(
        [(timestamp, key, value, ())],
        producer_id=producer_id,
        producer_epoch=epoch,
        base_sequence=-1,
        transactional=True,
        control=True,
    )
    return memoryview(bytearray(made))


def open_log(
    directory: Path,
    *,
    clean: bool = False,
    disk: LocalDisk | None = None,
    recovery_point: int = 0,
    log_start_offset: int = 0,
    keep_below: int = 0,
    wall_ms: int = NOW_MS,
    random: Random | None = None,
    **overrides: Any,
) -> PartitionLog:
    """Open the log in `directory`, creating it if necessary."""
    return PartitionLog.open(
        disk or LocalDisk(),
        str(directory),
        topic="t",
        partition=0,
        settings=settings(**overrides),
        wall_ms=wall_ms,
        clean=clean,
        producer_expiration_ms=EXPIRATION_MS,
        recovery_point=recovery_point,
        log_start_offset=log_start_offset,
        keep_below=keep_below,
        random=random,
    )


def append(log: PartitionLog, made: memoryview, epoch: int = 0, wall_ms: int = NOW_MS) -> int:
    """Append a batch as the leader, without validating it."""
    return log.append(made, read_header(made), epoch, wall_ms)


def stored(log: PartitionLog, offset: int | None = None) -> bytes:
    """Return all bytes of the log from `offset` on, read in the same way as for a consumer."""
    parts = []
    at = log.log_start_offset if offset is None else offset
    while True:
        read = log.read(at, 1 << 30, max_offset=log.log_end_offset, min_one_batch=True)
        if read.region is None:
            return b"".join(parts)
        part = read.region.read(0, read.size)
        read.region.release()
        parts.append(part)
        at = headers(part)[-1].next_offset


def headers(data: bytes) -> list[BatchHeader]:
    """Return the headers of the batches in `data`."""
    found, position = [], 0
    while position < len(data):
        found.append(read_header(data, position))
        position += found[-1].size_bytes
    return found


def record_at(log: PartitionLog, timestamp: int | None) -> Any:
    """Return the first record at or after `timestamp`, or the latest record for None."""
    return run_to_completion(log.reader.search_by_time(timestamp))


def largest_timestamp(log: PartitionLog) -> int:
    for segment in log.segments.all:
        run_to_completion(load_timestamps(segment))
    return max(segment.indexes.largest.timestamp for segment in log.segments.all)
