"""Finds the offset from which the console reads backwards, if the user has chosen a time."""

from __future__ import annotations

from minikafka.console.reading.entries import records_of
from minikafka_client import Admin, StoredBatch, TopicPartition


async def end_before(admin: Admin, partition: TopicPartition, rest: range, time_ms: int) -> int:
    """Return the offset that follows a partition's records from before `time_ms`.

    `rest` reaches from the broker's answer for that time to the log's end. The answer can be a
    transaction marker, which has the broker's time, so that any number of older records can follow.
    A binary search finds their end. If timestamps do not ascend, it can include later records too.
    """
    low, high, probe = rest.start, rest.stop, rest.start
    while low < high:
        batch = await _first_data_batch(admin, partition, probe, high)
        if batch is None or batch.header.base_offset <= rest.start:
            high = probe
        elif batch.header.max_timestamp < time_ms:
            low = batch.header.next_offset
        else:
            records = records_of(batch)
            late = next((each for each in records if each.timestamp >= time_ms), None)
            if late is not None and late is not records[0]:
                return late.offset
            high = min(probe, batch.header.base_offset)
        probe = (low + high) // 2
    return low


async def _first_data_batch(
    admin: Admin, partition: TopicPartition, offset: int, end: int
) -> StoredBatch | None:
    while offset < end and (batches := await admin.read_batches(partition, offset, max_bytes=4096)):
        for batch in batches:
            if batch.kind != "marker" and batch.header.record_count:
                return batch
        offset = batches[-1].header.next_offset
    return None
