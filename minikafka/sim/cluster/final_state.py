"""Reads the final content of the cluster with a new client, after the last fault."""

import asyncio
from typing import Final

from minikafka.protocol.types import TopicPartition
from minikafka.sim.cluster.client_history import RecordPosition
from minikafka.sim.cluster.clients import API_TIMEOUT_MS
from minikafka.sim.errors import SimulationError
from minikafka_client import Admin, Consumer
from minikafka_client.errors import ClientError, CorruptData

_RETRY_DELAY_S: Final = 0.3


async def read_all(bootstrap: str, topic: str) -> dict[RecordPosition, bytes]:
    """Read all records of a topic, and return a mapping from each record's position to its value.

    The read is retried until it succeeds. Raises `SimulationError` if a batch is corrupt.
    """
    while True:
        try:
            return await _read_once(bootstrap, topic)
        except CorruptData as error:
            raise SimulationError(f"topic {topic} contains a corrupt batch: {error}") from error
        except ClientError:
            await asyncio.sleep(_RETRY_DELAY_S)


async def _read_once(bootstrap: str, topic: str) -> dict[RecordPosition, bytes]:
    found: dict[RecordPosition, bytes] = {}
    async with Consumer(
        bootstrap,
        start="earliest",
        isolation_level="read_uncommitted",
        api_timeout_ms=API_TIMEOUT_MS,
    ) as consumer:
        partitions = [(topic, number) for number in await consumer.partitions(topic)]
        ends = await consumer.end_offsets(partitions)
        starts = await consumer.beginning_offsets(partitions)
        unread = [each for each in ends if ends[each] > starts[each]]
        consumer.assign(partitions)
        while unread:
            batch = await consumer.next_batch(timeout_ms=API_TIMEOUT_MS)
            if batch is None:
                raise ClientError("Fetch returned no records below the log end offset")
            for record in batch.records():
                found[RecordPosition(topic, record.partition, record.offset)] = record.value or b""
            unread = [each for each in unread if await consumer.position(each) < ends[each]]
    return found


async def offsets_of(bootstrap: str, group: str) -> dict[TopicPartition, int]:
    """Return the committed offsets of a group, retrying until the request succeeds."""
    while True:
        try:
            async with Admin(bootstrap, api_timeout_ms=API_TIMEOUT_MS) as admin:
                offsets = await admin.list_group_offsets(group)
                return {(each.topic, each.partition): offset for each, offset in offsets.items()}
        except ClientError:
            await asyncio.sleep(_RETRY_DELAY_S)
