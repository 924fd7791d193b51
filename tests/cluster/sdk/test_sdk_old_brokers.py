"""Tests the SDK against the API versions of earlier Apache Kafka releases."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import Any, NamedTuple

import pytest

from minikafka.testing import Cluster
from minikafka_client import (
    Admin,
    BrokerError,
    ConfigError,
    Consumer,
    ErrorCode,
    NewTopic,
    Producer,
    ProducerFenced,
    ResourceType,
    TopicPartition,
)
from minikafka_client.offsets import LATEST, MAX_TIMESTAMP

RELEASES = ((2, 1), (2, 4), (2, 8), (3, 9))
# The highest versions that brokers of these releases advertise in ZooKeeper mode.
HIGHEST_VERSIONS = {
    "Produce": (7, 8, 9, 11),
    "Fetch": (10, 11, 12, 17),
    "ListOffsets": (4, 5, 6, 9),
    "Metadata": (7, 9, 11, 12),
    "OffsetCommit": (6, 8, 8, 9),
    "OffsetFetch": (5, 6, 7, 9),
    "FindCoordinator": (2, 3, 3, 6),
    "JoinGroup": (3, 6, 7, 9),
    "Heartbeat": (2, 4, 4, 4),
    "LeaveGroup": (2, 4, 4, 5),
    "SyncGroup": (2, 4, 5, 5),
    "DescribeGroups": (2, 5, 5, 5),
    "ListGroups": (2, 3, 4, 5),
    "ApiVersions": (2, 3, 3, 4),
    "CreateTopics": (3, 5, 7, 7),
    "DeleteTopics": (3, 4, 6, 6),
    "DeleteRecords": (1, 1, 2, 2),
    "InitProducerId": (1, 2, 4, 5),
    "AddPartitionsToTxn": (1, 1, 3, 5),
    "AddOffsetsToTxn": (1, 1, 3, 4),
    "EndTxn": (1, 1, 3, 4),
    "WriteTxnMarkers": (0, 0, 1, 1),
    "TxnOffsetCommit": (2, 2, 3, 4),
    "DescribeConfigs": (2, 2, 4, 4),
    "DescribeLogDirs": (1, 1, 2, 4),
    "CreatePartitions": (1, 1, 3, 3),
    "DeleteGroups": (1, 2, 2, 2),
    "ElectLeaders": (None, 2, 2, 2),
    "IncrementalAlterConfigs": (None, 1, 1, 1),
    "AlterPartitionReassignments": (None, 0, 0, 0),
    "ListPartitionReassignments": (None, 0, 0, 0),
    "OffsetDelete": (None, 0, 0, 0),
    "DescribeClientQuotas": (None, None, 1, 1),
    "AlterClientQuotas": (None, None, 1, 1),
    "DescribeQuorum": (None, None, None, None),
    "UpdateFeatures": (None, None, 0, 1),
    "DescribeCluster": (None, None, 0, 1),
    "DescribeProducers": (None, None, 0, 0),
    "UnregisterBroker": (None, None, None, None),
    "UnregisterController": (None, None, None, None),
    "DescribeTransactions": (None, None, None, 0),
    "ListTransactions": (None, None, None, 1),
    "ConsumerGroupHeartbeat": (None, None, None, 0),
    "ConsumerGroupDescribe": (None, None, None, 0),
    "ListConfigResources": (None, None, None, None),
}


class Old(NamedTuple):
    release: tuple[int, int]
    bootstrap: str


@pytest.fixture(scope="module", params=RELEASES, ids=str)
def old(request: pytest.FixtureRequest) -> Iterator[Old]:
    column = RELEASES.index(request.param)
    versions = {api: row[column] for api, row in HIGHEST_VERSIONS.items()}
    if versions["WriteTxnMarkers"] == 0:  # Kafka 4 has dropped version 0.
        versions["WriteTxnMarkers"] = None
    with Cluster(
        config={"num.partitions": 2},
        api_versions=versions,
        features={"transaction.version": 0, "group.version": 0},
    ) as kafka:
        yield Old(request.param, kafka.bootstrap)


@pytest.fixture
async def admin(old: Old) -> AsyncIterator[Admin]:
    async with asyncio.timeout(60), Admin(old.bootstrap) as started:
        yield started


async def values(old: Old, topic: str, count: int, **options: Any) -> list[bytes | None]:
    found = []
    async with Consumer(old.bootstrap, topic, start="earliest", **options) as consumer:
        async for record in consumer.records(30_000):
            found.append(record.value)
            if len(found) == count:
                consumer.stop()
    return found


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
async def test_group_resumes_from_its_committed_offset(
    old: Old, admin: Admin, protocol: str
) -> None:
    await admin.create_topic(NewTopic(protocol, 1))
    async with Producer(old.bootstrap, compression="gzip") as producer:
        for value in (b"1", b"2"):
            await producer.send(protocol, value)
            assert await values(old, protocol, 1, group=protocol, group_protocol=protocol) == [
                value
            ]
            assert (await admin.describe_group(protocol)).members == []
    assert (await admin.group_lag(protocol))[TopicPartition(protocol, 0)] == (2, 2, 0)
    assert protocol in [each.group_id for each in await admin.list_groups()]
    await admin.alter_group_offsets(protocol, {TopicPartition(protocol, 0): 1})
    assert await admin.list_group_offsets(protocol, [(protocol, 0)]) == {(protocol, 0): 1}
    await admin.delete_group(protocol)
    with pytest.raises(BrokerError, match="GROUP_ID_NOT_FOUND"):
        await admin.group_lag(protocol)


async def test_a_consumer_keeps_its_leader_between_fetches(old: Old, admin: Admin) -> None:
    """Records carry leader epochs even if the broker's metadata has no reliable epochs."""
    await admin.create_topic(NewTopic("steady", 1))
    async with (
        Producer(old.bootstrap) as producer,
        Consumer(old.bootstrap, "steady", start="earliest") as consumer,
    ):
        others = []
        for number in range(5):
            await producer.send("steady", b"%d" % number)
            assert (await consumer.next_batch()).values() == [b"%d" % number]
            others.append(consumer.metrics()["request-total"] - consumer.metrics()["fetch-total"])
    assert others[-1] <= others[0] + 1  # A fetch is counted just before it is sent.


async def test_transactions_copy_exactly_once(old: Old, admin: Admin) -> None:
    for name in ("in", "out"):
        await admin.create_topic(NewTopic(name, 1))
    async with (
        Producer(old.bootstrap, transactional_id="copier") as producer,
        Consumer(
            old.bootstrap, "in", group="copy", start="earliest", auto_commit_ms=None
        ) as reader,
    ):
        async with producer.transaction():
            producer.post("in", b"1")
        await reader.next_batch()
        await producer.begin_transaction()
        await producer.send("out", b"aborted")
        producer.post("out", b"in flight, so that a new epoch is needed")
        await producer.abort_transaction()
        async with producer.transaction():
            producer.post("out", b"1")
            await producer.send_offsets(reader, {TopicPartition("in", 0): 1})
    assert await values(old, "out", 1, isolation_level="read_committed") == [b"1"]
    assert await admin.list_group_offsets("copy") == {("in", 0): 1}


async def test_a_zombie_does_not_fence_its_successor(old: Old, admin: Admin) -> None:
    await admin.create_topic(NewTopic("fenced", 1))
    async with Producer(old.bootstrap, transactional_id="twice") as zombie:
        await zombie.begin_transaction()
        await zombie.send("fenced", b"zombie")
        async with Producer(old.bootstrap, transactional_id="twice") as successor:
            with pytest.raises(ProducerFenced):
                await zombie.commit_transaction()
            async with successor.transaction():
                successor.post("fenced", b"successor")
    assert await values(old, "fenced", 1, isolation_level="read_committed") == [b"successor"]


async def test_topics_and_the_cluster_are_administered(old: Old, admin: Admin) -> None:
    partition = TopicPartition("kept", 0)
    created = await admin.create_topic(NewTopic("kept", configs={"retention.ms": 70_000}))
    assert (created.partitions, created.replication_factor) == (2, 1)
    await admin.create_partitions("kept", 3)
    assert list((await admin.describe_topic("kept")).partitions) == [0, 1, 2]
    configs = await admin.describe_configs(ResourceType.TOPIC, "kept")
    assert configs["retention.ms"].value == "70000"
    async with Producer(old.bootstrap) as producer:
        await producer.send_many("kept", [b"1", b"2"], partition=0)
    assert await admin.delete_records({partition: 1}) == {partition: 1}
    assert (await admin.list_offsets({partition: LATEST}))[partition].offset == 2
    cluster = await admin.describe_cluster()
    (node,) = cluster.nodes
    assert cluster.cluster_id
    assert (cluster.controller_id, f"{node.host}:{node.port}") == (node.node_id, old.bootstrap)
    assert partition in (await admin.describe_log_dirs(node.node_id))[0].replicas
    await admin.describe_features()
    await admin.delete_topic("kept")
    assert "kept" not in await admin.list_topics()
    with pytest.raises(ConfigError, match="does not fit"):
        await admin.delete_topic("x" * 40_000)


async def static_member(old: Old) -> None:
    await values(old, "newer", 1, group="static", group_instance_id="one")


NEWER = TopicPartition("newer", 0)
NEVER = (4, 0)
Call = Callable[[Admin, Old], Awaitable[object]]
# Each entry is the first release that supports the call, the text of the error on older releases,
# and the call.
NEWER_CALLS: list[tuple[tuple[int, int], str, Call]] = [
    ((2, 4), "group_instance_id", lambda _, old: static_member(old)),
    (
        (2, 4),
        "IncrementalAlterConfigs",
        lambda admin, _: admin.alter_configs(ResourceType.TOPIC, "newer", {"retention.ms": -1}),
    ),
    ((2, 4), "ElectLeaders", lambda admin, _: admin.elect_leaders([NEWER], unclean=True)),
    ((2, 4), "ListPartitionReassignments", lambda admin, _: admin.list_partition_reassignments()),
    ((2, 4), "OffsetDelete", lambda admin, _: admin.delete_group_offsets("idle", [NEWER])),
    ((2, 8), "states_filter", lambda admin, _: admin.list_groups(states=["Empty"])),
    ((2, 8), "DescribeClientQuotas", lambda admin, _: admin.describe_client_quotas()),
    (
        (2, 8),
        "AlterClientQuotas",
        lambda admin, _: admin.alter_client_quotas({"user": "u"}, {"producer_byte_rate": 1e6}),
    ),
    ((2, 8), "DescribeProducers", lambda admin, _: admin.describe_producers(NEWER)),
    ((3, 9), "ListOffsets", lambda admin, _: admin.list_offsets({NEWER: MAX_TIMESTAMP})),
    ((3, 9), "ListTransactions", lambda admin, _: admin.list_transactions()),
    (NEVER, "ListTransactions", lambda admin, _: admin.list_transactions(id_pattern="a.*")),
    (NEVER, "DescribeCluster", lambda admin, _: admin.describe_cluster(include_fenced=True)),
    (NEVER, "ListConfigResources", lambda admin, _: admin.list_config_resources()),
    (NEVER, "DescribeQuorum", lambda admin, _: admin.describe_quorum()),
    (NEVER, "UnregisterBroker", lambda admin, _: admin.unregister_broker(7)),
    (NEVER, "UnregisterController", lambda admin, _: admin.unregister_controller(7)),
]


async def test_unsupported_version_error_names_the_missing_feature(old: Old, admin: Admin) -> None:
    await admin.create_topic(NewTopic("newer", 1))
    await admin.alter_group_offsets("idle", {NEWER: 0})
    async with Producer(old.bootstrap) as producer:
        await producer.send("newer", b"1")
    for since, name, call in NEWER_CALLS:
        if old.release >= since:
            await call(admin, old)
            continue
        with pytest.raises(BrokerError, match=name) as raised:
            await call(admin, old)
        assert raised.value.code is ErrorCode.UNSUPPORTED_VERSION
