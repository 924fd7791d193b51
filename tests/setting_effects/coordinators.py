"""Probes of the settings of groups, committed offsets and transactions."""

import asyncio

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import offset_commit
from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from minikafka.protocol.messages.describe_transactions import DescribeTransactionsRequest
from minikafka.protocol.messages.end_txn import EndTxnRequest
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from minikafka.records.batch import CODEC_MASK, read_header
from minikafka_client import BrokerError
from minikafka_client.admin.types import ResourceType
from setting_effects.cluster import GROUP, TRANSACTION
from setting_effects.probe import probe

OTHER = {1: 2, 2: 1}


async def join(cluster, session_timeout_ms=10_000):
    request = JoinGroupRequest(
        group_id=cluster.name,
        session_timeout_ms=session_timeout_ms,
        rebalance_timeout_ms=10_000,
        protocol_type="consumer",
        protocols=[JoinGroupRequestProtocol(name="range", metadata=bytes(10))],
    )
    return (await cluster.ask(request, 3)).error_code


async def heartbeat(cluster, member_id="a", **fields):
    request = ConsumerGroupHeartbeatRequest(
        group_id=cluster.name,
        member_id=member_id,
        rebalance_timeout_ms=10_000,
        subscribed_topic_names=["any"],
        topic_partitions=[],
        **fields,
    )
    return await cluster.ask(request, 1)


async def commit(cluster, metadata="", broker=1):
    partition = offset_commit.OffsetCommitRequestPartition(committed_metadata=metadata)
    topic = offset_commit.OffsetCommitRequestTopic(name=cluster.name, partitions=[partition])
    request = offset_commit.OffsetCommitRequest(group_id=cluster.name, topics=[topic])
    return (await cluster.ask(request, 8, broker)).topics[0].partitions[0].error_code


async def init_producer(cluster, timeout_ms):
    broker = await cluster.coordinator(TRANSACTION)
    request = InitProducerIdRequest(
        transactional_id=cluster.name, transaction_timeout_ms=timeout_ms
    )
    # This fetches a block of ids.
    await cluster.ask(InitProducerIdRequest(transactional_id=None), 4, broker)
    await asyncio.sleep(1)
    return await cluster.ask(request, 4, broker)


async def produce_in_transaction(cluster, producer, **options):
    ids = {"producer_id": producer.producer_id, "producer_epoch": producer.producer_epoch}
    return await cluster.produce(transactional=True, base_sequence=0, **ids, **options)


@probe(
    {
        "group.initial.rebalance.delay.ms": 1500,
        "group.min.session.timeout.ms": 7000,
        "group.max.session.timeout.ms": 11_000,
        "group.max.size": 1,
        "group.consumer.migration.policy": "disabled",
    }
)
async def classic_groups(cluster):
    await cluster.coordinator(GROUP)
    assert await join(cluster, 6999) == ErrorCode.INVALID_SESSION_TIMEOUT
    assert await join(cluster, 11_001) == ErrorCode.INVALID_SESSION_TIMEOUT
    with cluster.takes(1.5, 2):
        assert await join(cluster) == ErrorCode.NONE
    assert await join(cluster) == ErrorCode.GROUP_MAX_SIZE_REACHED
    assert "disabled" in ((await heartbeat(cluster)).error_message or "")


@probe({"group.coordinator.rebalance.protocols": "classic"})
async def rebalance_protocols(cluster):
    await cluster.coordinator(GROUP)
    assert (await heartbeat(cluster)).error_code == ErrorCode.UNSUPPORTED_VERSION


@probe(
    {
        "group.consumer.assignors": "range",
        "group.consumer.heartbeat.interval.ms": 6000,
        "group.consumer.session.timeout.ms": 8000,
        "group.consumer.max.size": 1,
    },
    given={"group.consumer.min.session.timeout.ms": 7000},
)
async def consumer_groups(cluster):
    await cluster.coordinator(GROUP)
    refused = await heartbeat(cluster, server_assignor="uniform")
    assert refused.error_code == ErrorCode.UNSUPPORTED_ASSIGNOR
    assert (await heartbeat(cluster)).heartbeat_interval_ms == 6000
    await asyncio.sleep(7.5 - cluster.slack_s)
    assert (await heartbeat(cluster, "b")).error_code == ErrorCode.GROUP_MAX_SIZE_REACHED
    await asyncio.sleep(1 + 2 * cluster.slack_s)
    assert (await heartbeat(cluster, "b")).error_code == ErrorCode.NONE


RANGES = {
    f"{kind}.{key}": limits
    for kind in ("consumer", "share", "streams")
    for key, limits in {
        "session.timeout.ms": (40_000, 50_000),
        "heartbeat.interval.ms": (4000, 6000),
        "assignment.interval.ms": (500, 2000),
    }.items()
} | {
    "share.delivery.count.limit": (3, 7),
    "share.partition.max.record.locks": (200, 3000),
    "share.record.lock.duration.ms": (20_000, 40_000),
}


@probe(
    {
        "group." + key.replace(".", f".{end}.", 1): value
        for key, limits in RANGES.items()
        for end, value in zip(("min", "max"), limits, strict=True)
    }
    | {"group.streams.max.standby.replicas": 1}
)
async def limits_of_group_configs(cluster):
    async def is_taken(key, value):
        try:
            await cluster.admin.alter_configs(ResourceType.GROUP, "g", {key: str(value)})
        except BrokerError:
            return False
        return True

    for key, (low, high) in RANGES.items():
        taken = [await is_taken(key, value) for value in (low - 1, low, high, high + 1)]
        assert taken == [False, True, True, False]
    assert [await is_taken("streams.num.standby.replicas", n) for n in (1, 2)] == [True, False]


@probe(
    {
        "offset.metadata.max.bytes": 5,
        "offsets.topic.compression.codec": 1,
        "offsets.retention.minutes": 1,
        "offsets.retention.check.interval.ms": 2000,
    }
)
async def committed_offsets(cluster):
    await cluster.create_topic()
    await cluster.coordinator(GROUP)
    assert await commit(cluster, "123456") == ErrorCode.OFFSET_METADATA_TOO_LARGE
    assert await commit(cluster, "12345") == ErrorCode.NONE
    stored = cluster.nodes[1].read(f"__consumer_offsets-0/{0:020}.log")
    assert read_header(stored).attributes & CODEC_MASK == 1
    await asyncio.sleep(58 - cluster.slack_s)
    assert await cluster.admin.list_group_offsets(cluster.name)
    await asyncio.sleep(5 + 2 * cluster.slack_s)
    assert not await cluster.admin.list_group_offsets(cluster.name)


@probe(
    {"offsets.commit.timeout.ms": 1500, "request.timeout.ms": 3000},
    nodes=2,
    given={"offsets.topic.replication.factor": 2, "transaction.state.log.replication.factor": 2},
)
async def writes_of_coordinators_time_out(cluster):
    await cluster.create_topic()
    await init_producer(cluster, 5000)
    groups, transactions = await cluster.coordinator(GROUP), await cluster.coordinator(TRANSACTION)
    with cluster.paused(OTHER[groups]), cluster.takes(1.5, 1.7):
        assert await commit(cluster, broker=groups) == ErrorCode.COORDINATOR_NOT_AVAILABLE
    request = InitProducerIdRequest(transactional_id=cluster.name, transaction_timeout_ms=5000)
    with cluster.paused(OTHER[transactions]), cluster.takes(3, 3.2):
        assert (await cluster.ask(request, 4, transactions)).error_code


@probe(
    {
        "offsets.topic.num.partitions": 2,
        "offsets.topic.replication.factor": 2,
        "offsets.topic.segment.bytes": 2_000_000,
        "transaction.state.log.num.partitions": 2,
        "transaction.state.log.replication.factor": 2,
        "transaction.state.log.segment.bytes": 2_000_000,
        "transaction.state.log.min.isr": 2,
    },
    nodes=2,
)
async def internal_topics(cluster):
    for key_type, topic in enumerate(("__consumer_offsets", "__transaction_state")):
        await cluster.coordinator(key_type)
        partitions = (await cluster.admin.describe_topic(topic)).partitions
        assert (len(partitions), len(partitions[0].replicas)) == (2, 2)
        assert await cluster.topic_config(topic, "segment.bytes") == "2000000"
    assert await cluster.topic_config("__transaction_state", "min.insync.replicas") == "2"


@probe(
    {
        "transaction.max.timeout.ms": 1000,
        "transaction.abort.timed.out.transaction.cleanup.interval.ms": 200,
        "transactional.id.expiration.ms": 3000,
        "transaction.remove.expired.transaction.cleanup.interval.ms": 200,
    }
)
async def transactions_time_out_and_expire(cluster):
    async def is_in(state):
        answer = await cluster.ask(DescribeTransactionsRequest(transactional_ids=[cluster.name]), 0)
        return answer.transaction_states[0].transaction_state == state

    await cluster.create_topic()
    assert (await init_producer(cluster, 1001)).error_code == ErrorCode.INVALID_TRANSACTION_TIMEOUT
    producer = await init_producer(cluster, 1000)
    with cluster.takes(3.9):
        with cluster.takes(0.9):
            assert await produce_in_transaction(cluster, producer) == ErrorCode.NONE
            await cluster.until(lambda: is_in("CompleteAbort"), 1.5)
        await cluster.until(lambda: is_in(""), 3.5)


@probe(
    {
        "add.partitions.to.txn.retry.backoff.ms": 900,
        "add.partitions.to.txn.retry.backoff.max.ms": 1500,
    },
    nodes=2,
)
async def batch_waits_for_the_previous_transaction(cluster):
    broker = await cluster.coordinator(TRANSACTION)
    await cluster.create_topic(replicas=(broker, OTHER[broker]))
    producer = await init_producer(cluster, 60_000)
    assert await produce_in_transaction(cluster, producer, broker=broker, acks=-1) == ErrorCode.NONE
    ids = {"producer_id": producer.producer_id, "producer_epoch": producer.producer_epoch}
    with cluster.paused(OTHER[broker]):  # The marker will not be acknowledged.
        producer = await cluster.ask(EndTxnRequest(transactional_id=cluster.name, **ids), 5, broker)
        with cluster.takes(1.8, 2):
            assert await produce_in_transaction(cluster, producer, broker=broker)


@probe({"transaction.partition.verification.enable": "false"})
async def unverified_transactions(cluster):
    await cluster.create_topic()
    producer = await init_producer(cluster, 60_000)
    assert await produce_in_transaction(cluster, producer, version=11) == ErrorCode.NONE


@probe({"group.consumer.assignment.interval.ms": 5000})
async def assignment_interval(cluster):
    await cluster.coordinator(GROUP)
    epoch = (await heartbeat(cluster)).member_epoch
    await asyncio.sleep(2)
    assert (await heartbeat(cluster, "b")).member_epoch == epoch
    await asyncio.sleep(3.1)
    assert (await heartbeat(cluster, "c")).member_epoch > epoch
