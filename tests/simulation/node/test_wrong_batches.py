"""Compressed batches that a broker stores although they are wrong, and the manual's remedies."""

import asyncio

import pytest
from harness.promises import shows
from harness.protocol.share_worker import Queue
from simulation.sdk_world import simulated
from unit.records.raw import gzipped, record

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from minikafka.records.batch import walk
from minikafka.runtime.clock import WallClock
from minikafka_client import Admin, CorruptData, NewTopic, ResourceType, TopicPartition

DAY_MS = 86_400_000
COMPACTED = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.ms": "1000"}


async def produce(world, *records, age_ms=0):
    """Send raw records as a gzip batch, and return the error code."""
    sent = gzipped(records, base_timestamp=WallClock().now_ms() - age_ms)
    async with Queue(world.bootstrap, "t") as raw:
        (topic,) = (await raw.ask(MetadataRequest(topics=[MetadataRequestTopic(name="t")]))).topics
        partitions = [PartitionProduceData(index=0, records=sent)]
        data = TopicProduceData(topic_id=topic.topic_id, partition_data=partitions)
        response = await raw.ask(ProduceRequest(acks=-1, timeout_ms=5000, topic_data=[data]))
    return response.responses[0].partition_responses[0].error_code


async def compact(world):
    """Roll the segment with a record of another key, and wait for the cleaner."""
    await asyncio.sleep(2)
    assert await produce(world, record(key=b"other", value=b"roll")) == ErrorCode.NONE
    await asyncio.sleep(60)


@shows(
    "Compaction deletes a key's",
    "Write the key again, so that compaction removes the unreadable record.",
)
@simulated(1)
async def test_writing_the_key_again_replaces_a_record_with_a_wrong_length(world):
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", 1))
    assert await produce(world, record(value=b"readable")) == ErrorCode.NONE
    cut = record(headers=[(b"trace", b"id")], length=10)
    assert await produce(world, cut) == ErrorCode.NONE
    async with Admin(world.bootstrap) as admin:
        await admin.alter_configs(ResourceType.TOPIC, "t", COMPACTED)
    await compact(world)
    (node,) = world.nodes
    logs = b"".join(node.disk.mount().read_bytes(path) for path, _ in node.segments("t-0"))
    assert [header.base_offset for _, header in walk(logs)] == [1, 2]
    with pytest.raises(CorruptData):
        await world.stored()

    assert await produce(world, record(value=b"again")) == ErrorCode.NONE
    await compact(world)
    assert await world.stored() == [b"roll", b"again", b"roll"]


@shows(
    "Retention deletes a new record",
    "Keep batches within the limits, or set `message.timestamp.type=LogAppendTime`.",
)
@pytest.mark.parametrize(
    ("size", "timestamp_type", "kept_count"),
    [(7 << 20, "CreateTime", 0), (5 << 20, "CreateTime", 2), (7 << 20, "LogAppendTime", 2)],
    ids=["unchecked", "within the limits", "LogAppendTime"],
)
@simulated(3, {"minikafka.memory.limit.bytes": str(64 << 20), "message.max.bytes": "8000000"})
async def test_retention_trusts_the_header_of_an_unchecked_batch(
    world, size, timestamp_type, kept_count
):
    """A moved replica does not know that the batch arrived two days after its header's time."""
    configs = {"retention.ms": str(3 * DAY_MS), "message.timestamp.type": timestamp_type}
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", assignments={0: [1]}, configs=configs))
        old, new = record(), record(1, delta=2 * DAY_MS, value=bytes(size))
        assert await produce(world, old, new, age_ms=2 * DAY_MS) == ErrorCode.NONE
        await admin.alter_partition_reassignments({TopicPartition("t", 0): [2]})
    await asyncio.sleep(5)
    for node in world.nodes:
        node.machine.wall_offset_s = 2 * DAY_MS / 1000
    await asyncio.sleep(30)
    assert len(await world.stored()) == kept_count
