"""Tests the SDK's admin client against a broker in a separate process.

Some checks poll, because Apache Kafka's metadata can lag behind a change that it has acknowledged.
"""

import os
import signal

import pytest
from harness.brokers.broker import RunningBroker
from harness.documents import load_examples
from harness.waiting import eventually

from minikafka_client import (
    EARLIEST,
    LATEST,
    Admin,
    BrokerError,
    ConfigOperation,
    ConfigSource,
    Consumer,
    ErrorCode,
    NewTopic,
    NotConnected,
    Producer,
    ResourceType,
    Timeout,
    TopicPartition,
)


async def test_create_extend_and_delete_a_topic(shared_broker: RunningBroker) -> None:
    async with Admin(shared_broker.bootstrap) as admin:
        created = await admin.create_topic(NewTopic("sdk-a1", 3, configs={"retention.ms": "1000"}))
        assert (created.name, created.partitions, created.replication_factor) == ("sdk-a1", 3, 1)
        with pytest.raises(BrokerError) as raised:
            await admin.create_topic(NewTopic("sdk-a1"))
        assert raised.value.code is ErrorCode.TOPIC_ALREADY_EXISTS
        assert (
            await admin.create_topic(NewTopic("sdk-dry", 2), validate_only=True)
        ).partitions == 2
        await eventually(admin.list_topics, lambda topics: "sdk-a1" in topics)
        assert "sdk-dry" not in await admin.list_topics()
        await admin.create_partitions("sdk-a1", 5)
        described = await eventually(
            lambda: admin.describe_topic("sdk-a1"), lambda topic: len(topic.partitions) == 5
        )
        assert described.topic_id == created.topic_id
        assert [each.leader for each in described.partitions.values()] == [0] * 5
        with pytest.raises(BrokerError) as raised:
            await admin.create_partitions("sdk-a1", 2)
        assert raised.value.code is ErrorCode.INVALID_PARTITIONS
        await admin.delete_topic("sdk-a1")
        await eventually(admin.list_topics, lambda topics: "sdk-a1" not in topics)
        with pytest.raises(BrokerError) as raised:
            await admin.describe_topic("sdk-a1")
        assert raised.value.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        with pytest.raises(BrokerError):
            await admin.delete_topic("sdk-a1")


async def test_describe_and_alter_configs(shared_broker: RunningBroker) -> None:
    async with Admin(shared_broker.bootstrap) as admin:
        await admin.create_topic(NewTopic("sdk-a2", 1, configs={"retention.ms": "1000"}))
        configs = await admin.describe_configs(ResourceType.TOPIC, "sdk-a2")
        assert configs["retention.ms"].value == "1000"
        assert configs["retention.ms"].source is ConfigSource.DYNAMIC_TOPIC_CONFIG
        assert configs["segment.bytes"].source is ConfigSource.DEFAULT_CONFIG
        changes = {
            "retention.ms": None,
            "cleanup.policy": (ConfigOperation.APPEND, "compact"),
            "max.message.bytes": "2000",
        }
        await admin.alter_configs(ResourceType.TOPIC, "sdk-a2", changes)
        keys = ["retention.ms", "cleanup.policy", "max.message.bytes"]
        configs = await eventually(
            lambda: admin.describe_configs(ResourceType.TOPIC, "sdk-a2", keys=keys),
            lambda configs: configs["max.message.bytes"].value == "2000",
        )
        assert sorted(configs) == sorted(keys)
        assert configs["retention.ms"].value == "604800000"
        assert configs["cleanup.policy"].value == "delete,compact"
        assert configs["max.message.bytes"].value == "2000"
        with pytest.raises(BrokerError) as raised:
            await admin.alter_configs(ResourceType.TOPIC, "sdk-a2", {"retention.ms": "soon"})
        assert raised.value.code is ErrorCode.INVALID_CONFIG
        broker = await admin.describe_configs(ResourceType.BROKER, "0", keys=["node.id"])
        assert broker["node.id"].value == "0"


async def test_delete_records_list_offsets_and_describe_cluster(
    shared_broker: RunningBroker,
) -> None:
    partition = TopicPartition("sdk-a3", 0)
    async with Admin(shared_broker.bootstrap) as admin, Producer(shared_broker.bootstrap) as p:
        await admin.create_topic(NewTopic("sdk-a3", 1))
        await p.send_many("sdk-a3", [b"x"] * 10)
        assert await admin.delete_records({partition: 4}) == {partition: 4}
        assert (await admin.list_offsets({partition: EARLIEST}))[partition].offset == 4
        assert (await admin.list_offsets({partition: LATEST}))[partition].offset == 10
        with pytest.raises(BrokerError) as raised:
            await admin.delete_records({partition: 11})
        assert raised.value.code is ErrorCode.OFFSET_OUT_OF_RANGE
        cluster = await admin.describe_cluster()
        assert [(node.node_id, node.port) for node in cluster.nodes] == [(0, shared_broker.port)]
        assert len(cluster.cluster_id) == 22


async def test_log_dirs_quorum_features_elections_and_producers(
    shared_broker: RunningBroker,
) -> None:
    partition = TopicPartition("sdk-a5", 0)
    async with Admin(shared_broker.bootstrap) as admin, Producer(shared_broker.bootstrap) as p:
        await admin.create_topic(NewTopic("sdk-a5", 1))
        await p.send_many("sdk-a5", [b"x" * 100] * 10)
        (directory,) = await admin.describe_log_dirs(0)
        assert directory.path == str(shared_broker.log_dir)
        assert directory.replicas[partition].size_bytes > 1000
        assert directory.total_bytes > directory.usable_bytes > 0
        quorum = await admin.describe_quorum()
        assert quorum.leader_id == 0
        assert [voter.replica_id for voter in quorum.voters] == [0]
        assert quorum.high_watermark > 0
        features = await admin.describe_features()
        version = features["metadata.version"]
        assert version.finalized is not None
        assert version.min_level <= version.finalized <= version.max_level
        await admin.update_features({"metadata.version": version.finalized}, validate_only=True)
        with pytest.raises(BrokerError):
            await admin.update_features({"metadata.version": 32_000})
        assert await admin.elect_leaders([partition]) == {}
        unknown = TopicPartition("sdk-none", 3)
        assert (await admin.elect_leaders([unknown]))[unknown].name == "UNKNOWN_TOPIC_OR_PARTITION"
        assert await admin.list_partition_reassignments() == {}
        (producer,) = await admin.describe_producers(partition)
        assert (producer.epoch, producer.last_sequence) == (0, 9)
        assert producer.transaction_start_offset == -1
        with pytest.raises(BrokerError) as raised:
            await admin.unregister_broker(77)
        assert raised.value.code is ErrorCode.BROKER_ID_NOT_REGISTERED


async def test_client_quotas_and_config_resources(shared_broker: RunningBroker) -> None:
    alice: dict[str, str | None] = {"user": "sdk-alice", "client-id": None}
    async with Admin(shared_broker.bootstrap) as admin:
        await admin.alter_client_quotas(
            alice, {"producer_byte_rate": 1e6, "consumer_byte_rate": 2e6}
        )
        await admin.alter_client_quotas(alice, {"producer_byte_rate": None})
        left = [(alice, {"consumer_byte_rate": 2e6})]
        await eventually(lambda: admin.describe_client_quotas(alice), lambda quotas: quotas == left)
        assert (alice, {"consumer_byte_rate": 2e6}) in await admin.describe_client_quotas()
        with pytest.raises(BrokerError):
            await admin.alter_client_quotas(alice, {"no_such_rate": 1.0})
        await admin.create_topic(NewTopic("sdk-a6", 1))
        wanted = ResourceType.TOPIC, "sdk-a6"
        await eventually(
            lambda: admin.list_config_resources(ResourceType.TOPIC), lambda known: wanted in known
        )
        assert (ResourceType.BROKER, "0") in await admin.list_config_resources()


@pytest.mark.parametrize("sign", [signal.SIGKILL, signal.SIGSTOP])
async def test_calls_time_out_when_the_broker_is_killed_or_stopped(
    own_broker: RunningBroker, sign: signal.Signals
) -> None:
    async with Admin(own_broker.bootstrap) as admin:
        os.kill(own_broker.pid, sign)
        for call in (
            admin.create_topic(NewTopic("sdk-a4"), timeout_ms=150),
            admin.list_topics(timeout_ms=150),
            admin.describe_configs(ResourceType.BROKER, "0", timeout_ms=150),
            admin.list_offsets({TopicPartition("sdk-a4", 0): EARLIEST}, timeout_ms=150),
        ):
            with pytest.raises((Timeout, NotConnected)):
                await call


async def test_documented_admin_examples_run(shared_broker: RunningBroker) -> None:
    page, partition = load_examples("reference/api/admin.md"), TopicPartition("visits", 0)
    async with Admin(shared_broker.bootstrap) as admin:
        await admin.create_topic(NewTopic("visits", partitions=2))
        existing = await admin.create_topic(NewTopic("visits", partitions=5), if_not_exists=True)
        assert (existing.partitions, existing.replication_factor) == (2, 1)
        await page.move(admin, partition, [shared_broker.node_id])
        with pytest.raises(BrokerError, match="visits-0: INVALID_REPLICA_ASSIGNMENT"):
            await page.move(admin, partition, [77])
        for _ in range(2):
            await admin.delete_topic("visits", if_exists=True)


async def test_group_lag_counts_from_the_commit_or_the_log_start(
    shared_broker: RunningBroker,
) -> None:
    bootstrap, name = shared_broker.bootstrap, "lagging"
    committed, truncated, fresh = (TopicPartition(name, number) for number in range(3))
    async with Admin(bootstrap) as admin, Producer(bootstrap) as producer:
        await admin.create_topic(NewTopic(name, partitions=3))
        for number in range(3):
            await producer.send_many(name, [b"x"] * 10, partition=number)
        ((_, _, last_sequence, _, _),) = await admin.describe_producers(committed)
        assert last_sequence == 9
        await admin.alter_group_offsets(name, {committed: 4, truncated: 4})
        await admin.delete_records({truncated: 7})
        assert await admin.group_lag(name) == {committed: (4, 10, 6), truncated: (4, 10, 3)}
        async with Consumer(bootstrap, name, group=name, auto_commit_ms=None) as consumer:
            await consumer.next_batch(30_000)
            assert (await admin.group_lag(name))[fresh] == (None, 10, 10)
            lags = await admin.group_lag(name, whole_topics=True)
            assert sum(each.lag for each in lags.values()) == 19
        with pytest.raises(BrokerError, match="GROUP_ID_NOT_FOUND"):
            await admin.group_lag("misspelt")
