"""Probes of the settings of topics, logs and fetches."""

import asyncio

from harness.protocol.peer import Topic, fetch_request

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import describe_topic_partitions
from minikafka.protocol.messages.delete_topics import DeleteTopicsRequest
from minikafka.protocol.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
)
from minikafka_client import BrokerError, NewTopic, TopicPartition
from setting_effects.cluster import METADATA_LOG
from setting_effects.probe import probe


@probe({"num.partitions": 3, "default.replication.factor": 2, "broker.rack": "north"}, nodes=2)
async def defaults_of_topics(cluster):
    created = await cluster.admin.create_topic(NewTopic(cluster.name))
    assert (created.partitions, created.replication_factor) == (3, 2)
    assert (await cluster.ask(MetadataRequest(topics=[]), 9)).brokers[0].rack == "north"


@probe(
    {
        "auto.create.topics.enable": "false",
        "delete.topic.enable": "false",
        "max.request.partition.size.limit": 2,
    }
)
async def requests_about_topics(cluster):
    await cluster.ask(MetadataRequest(topics=[MetadataRequestTopic(name="typo")]), 9)
    await cluster.create_topic(partitions=3)
    assert "typo" not in await cluster.admin.list_topics()
    page = await cluster.ask(describe_topic_partitions.DescribeTopicPartitionsRequest(), 0)
    assert sum(len(topic.partitions) for topic in page.topics) == 2
    deleted = await cluster.ask(DeleteTopicsRequest(topic_names=[cluster.name], timeout_ms=999), 5)
    assert deleted.responses[0].error_code == ErrorCode.TOPIC_DELETION_DISABLED


@probe({"log.roll.hours": 2, "log.roll.jitter.hours": 1, "log.retention.hours": 3})
async def hours(cluster):
    await cluster.create_topic()
    for count, key in enumerate(("segment.jitter.ms", "segment.ms", "retention.ms"), 1):
        assert await cluster.topic_config(cluster.name, key) == str(count * 3_600_000)


@probe(
    {
        "log.retention.minutes": 1,
        "log.retention.check.interval.ms": 1000,
        "log.flush.start.offset.checkpoint.interval.ms": 1000,
    },
    # By default, minikafka would count from the arrival of the probe's backdated records.
    given={"log.initial.task.delay.ms": 100, "minikafka.emulate.kafka": "true"},
)
async def retention(cluster):
    await cluster.create_topic()
    checkpoint = "log-start-offset-checkpoint"
    with cluster.takes(5.9):
        for _ in range(2):
            await cluster.produce(age_s=54)
        # Apache Kafka's checkpoint lists only logs that start inside a segment.
        await cluster.admin.delete_records({TopicPartition(cluster.name, 0): 1})
        await until_checkpointed(cluster, checkpoint, 1.5)
        await cluster.until(lambda: not cluster.log(), 8)
    await cluster.until(lambda: not is_checkpointed(cluster, checkpoint, 1), 1.5)


def is_checkpointed(cluster, file, offset):
    return f"{cluster.name} 0 {offset}\n".encode() in cluster.nodes[1].read(file)


async def until_checkpointed(cluster, file, at_most_s, offset=1):
    await cluster.until(lambda: is_checkpointed(cluster, file, offset), at_most_s)


@probe(
    {
        "replica.high.watermark.checkpoint.interval.ms": 100,
        "log.flush.offset.checkpoint.interval.ms": 100,
        "log.initial.task.delay.ms": 100,
    }
)
async def checkpoints(cluster):
    await cluster.create_topic(flush_messages=1)
    await cluster.produce()
    await until_checkpointed(cluster, "replication-offset-checkpoint", 0.3)
    await until_checkpointed(cluster, "recovery-point-offset-checkpoint", 0.3)


@probe({"producer.id.expiration.check.interval.ms": 500}, given={"producer.id.expiration.ms": 1000})
async def producers_expire(cluster):
    await cluster.create_topic()
    await cluster.produce(producer_id=7, producer_epoch=0, base_sequence=0)
    assert await cluster.admin.describe_producers((cluster.name, 0))
    await asyncio.sleep(2 + cluster.slack_s)
    assert not await cluster.admin.describe_producers((cluster.name, 0))


producer_expiration = probe(producers_expire.given, given=producers_expire.settings)(
    producers_expire.check
)


@probe(
    {"producer.id.expiration.ms": 5 * 86_400_000},
    given={"producer.id.expiration.check.interval.ms": 300},
    keeps_topic=True,
)
async def a_retry_from_before_the_restart_is_detected(cluster):
    if cluster.name not in await cluster.admin.list_topics():
        await cluster.create_topic()
    await asyncio.sleep(1 + cluster.slack_s)  # minikafka spares any loaded producer for one check.
    batch = {"age_s": 2 * 86_400, "producer_id": 7, "producer_epoch": 0, "base_sequence": 0}

    async def is_acknowledged():
        return not await cluster.produce(b"once", **batch)

    await cluster.until(is_acknowledged)
    assert cluster.log().count(b"once") == 1


@probe({"cordoned.log.dirs": "*"})
async def cordoned_directories(cluster):
    async def is_refused():
        try:
            await cluster.admin.create_topic(NewTopic(cluster.name), validate_only=True)
        except BrokerError as error:
            return error.code == ErrorCode.INVALID_REPLICATION_FACTOR
        return False

    await cluster.until(is_refused, 3)


@probe({"fetch.max.bytes": 1024, "max.incremental.fetch.session.cache.slots": 8})
async def fetches(cluster):
    await cluster.create_topic()
    for _ in range(3):
        await cluster.produce(bytes(600))
    request = fetch_request(Topic(None, cluster.name).fetch_topic({0: 0}), session_epoch=0)
    responses = [await cluster.ask(request, 12) for _ in range(10)]
    assert 600 < len(responses[0].responses[0].partitions[0].records) <= 1024
    assert sum(bool(each.session_id) for each in responses) == 8


@probe(
    {
        "metadata.log.max.snapshot.interval.ms": 1000,
        "metadata.log.segment.ms": 500,
        "metadata.max.retention.ms": 1500,
    }
)
async def metadata_snapshots(cluster):
    for number in range(6):
        await cluster.admin.create_topic(NewTopic(f"{cluster.name}-{number}"))
        await asyncio.sleep(1)
    # Apache Kafka looks for expired snapshots once a minute.
    await cluster.until(lambda: 1 <= len(cluster.files(".checkpoint", METADATA_LOG)) <= 4, 61)
    assert not cluster.has_first_metadata(1)
