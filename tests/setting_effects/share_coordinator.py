"""Probes of the settings of the share coordinator."""

import asyncio

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import initialize_share_group_state as initialize
from minikafka.protocol.messages import write_share_group_state as write
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.records.batch import CODEC_MASK, walk
from minikafka.records.record import decode_records
from minikafka.server.coordinators.share.state import SharePartitionKey
from minikafka_client import TopicPartition
from setting_effects.coordinators import OTHER
from setting_effects.probe import probe

TOPIC = "__share_group_state"
SNAPSHOT, UPDATE = 0, 1


async def find(cluster):
    """Create a topic, and return its share partition key and the id of the key's coordinator."""
    await cluster.create_topic()
    metadata = await cluster.ask(
        MetadataRequest(topics=[MetadataRequestTopic(name=cluster.name)]), 12
    )
    key = SharePartitionKey(cluster.name, metadata.topics[0].topic_id, 0)
    request = FindCoordinatorRequest(key_type=2, coordinator_keys=[key.coordinator_key])

    async def coordinator():
        return (await cluster.ask(request, 6)).coordinators[0].node_id

    async def is_found():
        return await coordinator() > 0

    await cluster.until(is_found)
    await asyncio.sleep(2)
    return key, await coordinator()


async def initialized(cluster, key, broker):
    topic = initialize.InitializeStateData(
        topic_id=key.topic_id, partitions=[initialize.PartitionData()]
    )
    request = initialize.InitializeShareGroupStateRequest(group_id=key.group_id, topics=[topic])
    return (await cluster.ask(request, 0, broker)).results[0].partitions[0].error_code


@probe(
    {
        "share.coordinator.state.topic.num.partitions": 2,
        "share.coordinator.state.topic.replication.factor": 2,
        "share.coordinator.state.topic.segment.bytes": 2_000_000,
        "share.coordinator.state.topic.min.isr": 1,
        "share.coordinator.write.timeout.ms": 1500,
    },
    nodes=2,
)
async def share_state_topic(cluster):
    key, broker = await find(cluster)
    partitions = (await cluster.admin.describe_topic(TOPIC)).partitions
    assert (len(partitions), len(partitions[0].replicas)) == (2, 2)
    assert await cluster.topic_config(TOPIC, "segment.bytes") == "2000000"
    assert await cluster.topic_config(TOPIC, "min.insync.replicas") == "1"
    with cluster.paused(OTHER[broker]), cluster.takes(1.5, 1.7):
        assert await initialized(cluster, key, broker) == ErrorCode.COORDINATOR_NOT_AVAILABLE


@probe(
    {
        "share.coordinator.state.topic.compression.codec": 1,
        "share.coordinator.snapshot.update.records.per.snapshot": 2,
        "share.coordinator.cold.partition.snapshot.interval.ms": 4000,
        "share.coordinator.state.topic.prune.interval.ms": 2000,
    },
    given={
        "share.coordinator.state.topic.num.partitions": 1,
        "share.coordinator.state.topic.replication.factor": 1,
        "share.coordinator.state.topic.min.isr": 1,
    },
)
async def share_state_log(cluster):
    key, broker = await find(cluster)
    assert await initialized(cluster, key, broker) == ErrorCode.NONE
    for offset in range(1, 6):
        data = write.PartitionData(start_offset=offset)
        topic = write.WriteStateData(topic_id=key.topic_id, partitions=[data])
        await cluster.ask(
            write.WriteShareGroupStateRequest(group_id=key.group_id, topics=[topic]), 1
        )
    stored = cluster.nodes[1].read(f"{TOPIC}-0/{0:020}.log")
    batches = [stored[at : at + header.size_bytes] for at, header in walk(stored)]
    assert {header.attributes & CODEC_MASK for _, header in walk(stored)} == {1}
    records = [each for batch in batches for each in decode_records(batch)]
    own = [each for each in records if key.topic_id.bytes in each.key]
    assert [each.key[1] for each in own[:6]] == [SNAPSHOT, UPDATE, UPDATE] * 2

    async def is_pruned():
        topic_partition = TopicPartition(TOPIC, 0)
        starts = await cluster.admin.list_offsets({topic_partition: -2})
        return starts[topic_partition].offset > own[5].offset

    await cluster.until(is_pruned, 12)
