"""Snapshots, `restore` and `reset`, including their effect on clients that stay alive."""

import asyncio

import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from confluent_kafka import TopicPartition
from confluent_kafka.admin import (
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)
from harness.waiting import wait_until
from testing.foreign_clients import PATIENCE_S, next_message

from minikafka.testing import Cluster, ClusterError, connect
from minikafka_client import Admin, NewTopic, Producer


def config(admin, kind, name, key):
    (described,) = admin.describe_configs([ConfigResource(kind, name)]).values()
    return described.result()[key].value


def alter(admin, kind, name, key, value):
    entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(kind, name, incremental_configs=[entry])
    admin.incremental_alter_configs([resource])[resource].result()


def test_reset_clears_state_and_returns_connected_clients(one, clients):
    one.create_topic("t")
    epoch = one.topics()["t"][0].leader_epoch
    clients.writer(transactional_id="tx", allow_auto_create_topics=False).send("t")
    clients.consumer().commit(offsets=[TopicPartition("t", 0, 1)], asynchronous=False)
    admin = clients.admin()
    alter(admin, "broker", "1", "log.retention.bytes", "5")
    scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096)
    admin.alter_user_scram_credentials([UserScramCredentialUpsertion("u", scram, b"p")])[
        "u"
    ].result()
    with pytest.raises(ClusterError, match="still open: tx"):
        one.snapshot()
    one.faults.error("ListGroups", "UNKNOWN_SERVER_ERROR")
    assert one.reset() == ["admin", "reader", "writer"]
    admin = clients.admin()
    groups = admin.list_consumer_groups().result()
    assert (one.topics(), groups.valid, groups.errors) == ({}, [], [])
    assert config(admin, "broker", "1", "log.retention.bytes") == "-1"
    assert admin.describe_user_scram_credentials().result() == {}
    one.create_topic("t")
    assert one.topics()["t"][0].leader_epoch > epoch
    assert clients.writer().send("t") == 0


def test_restore_applies_to_every_replica_and_producers_continue(three, clients):
    three.create_topic("t", config={"retention.bytes": 1 << 30})
    three.create_topic("deleted", 2)
    writer, aborter = clients.writer(enable_idempotence=True), clients.writer(transactional_id="tx")
    admin = clients.admin()
    writer.send("t", b"cut")
    aborter.send("t", b"aborted")
    aborter.client.abort_transaction(PATIENCE_S)
    writer.send("t", b"saved", headers={"h": b"1"})
    next(iter(admin.delete_records([TopicPartition("t", 0, 1)]).values())).result()
    clients.consumer().commit(offsets=[TopicPartition("t", 0, 2)], asynchronous=False)
    snapshot = three.snapshot()
    saved = three.records("t")
    assert [record.value for record in saved] == [b"saved"]
    admin.delete_topics(["deleted"])["deleted"].result()
    alter(admin, "topic", "t", "retention.bytes", "7777777")
    for node in (1, 2, 3):
        assert writer.send("t", b"later") == 4
        three.create_topic("new")
        three.restore(snapshot, keep="admin")
        three.faults.move_leader("t", to=node)
        assert three.records("t") == saved
    assert list(three.topics()) == ["deleted", "t"]
    assert three.group("g").committed == {("t", 0): 2}
    assert config(admin, "topic", "t", "retention.bytes") == str(1 << 30)
    aborter.client.begin_transaction()
    aborter.send("t", b"committed")
    aborter.client.commit_transaction(PATIENCE_S)
    three.assert_values("t", ["saved", "committed"])


@pytest.mark.parametrize(
    ("group", "keep", "start"),
    [(None, (), "latest"), ("g", "service", "latest"), ("g", (), "earliest")],
)
async def test_aiokafka_consumer_misses_no_records_after_a_reset(one, group, keep, start):
    one.create_topic("t")
    options = {"bootstrap_servers": one.bootstrap, "retry_backoff_ms": 10}
    consumer = AIOKafkaConsumer(
        "t",
        client_id="service",
        group_id=group,
        auto_offset_reset=start,
        # The cut below could close the connection by which the kit recognizes an outdated commit.
        enable_auto_commit=bool(keep),
        fetch_max_wait_ms=50,
        **options,
    )
    async with (
        asyncio.timeout(PATIENCE_S),
        consumer,
        AIOKafkaProducer(enable_idempotence=True, **options) as producer,
    ):
        await consumer.position(*consumer.assignment())
        for turn in range(3):
            values = [b"%d.%d" % (turn, number) for number in range(turn + 1)]
            with one.faults.cut(client="service"):  # the log passes its old position unseen
                for value in values:
                    await producer.send_and_wait("t", value)
            received = []
            while len(received) < len(values):
                record = await consumer.getone()
                if keep or (
                    record.value in values and (record.offset, record.value) not in received
                ):
                    received.append((record.offset, record.value))
            assert received == list(enumerate(values))
            one.reset(keep=keep)


async def test_aiokafka_member_does_not_commit_its_position_from_before_a_reset(one, clients):
    one.create_topic("t")
    snapshot, writer = one.snapshot(), clients.writer()
    consumer = AIOKafkaConsumer(
        "t",
        bootstrap_servers=one.bootstrap,
        group_id="g",
        auto_offset_reset="earliest",
        auto_commit_interval_ms=600_000,
        heartbeat_interval_ms=5,
        fetch_max_wait_ms=50,
        retry_backoff_ms=10,
    )
    async with asyncio.timeout(PATIENCE_S), consumer:
        writer.send("t", b"before")
        await consumer.getone()
        consumer.pause(*consumer.assignment())  # A Fetch could correct the position first.
        one.restore(snapshot, keep="writer")
        writer.send("t", b"first")
        writer.send("t", b"second")
        await one.aio.wait_for_group("g")
        assert one.group("g").committed == {}
        assert (await consumer.getone()).value == b"first"
        await consumer.commit()
        assert one.group("g").committed == {("t", 0): 1}


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_kept_librdkafka_member_continues_without_a_rebalance(one, clients, protocol):
    one.create_topic("t")
    writer, consumer = clients.writer(), clients.consumer(group_protocol=protocol)
    consumer.subscribe(["t"])
    generations = set()
    for value in (b"1", b"2", b"3"):
        writer.send("t", value)
        message = next_message(consumer)
        assert (message.offset(), message.value()) == (0, value)
        consumer.commit(message, asynchronous=False)
        one.wait_until_consumed("g")
        generations.add(one.group("g").generation)
        assert one.reset(keep=["reader", "writer"]) == []
        assert one.group("g").committed == {}
    assert len(generations) == 1


def test_a_member_of_a_consumer_group_that_is_not_kept_joins_again(one, clients):
    one.create_topic("t")
    snapshot, consumer = one.snapshot(), clients.consumer(group_protocol="consumer")
    consumer.subscribe(["t"])
    writer = clients.writer()
    writer.send("t", b"before")
    assert next_message(consumer).value() == b"before"
    assert one.restore(snapshot, keep="writer") == ["reader"]
    wait_until(lambda: consumer.poll(0) is None and one.group("g").members)
    writer.send("t", b"after")
    assert next_message(consumer).value() == b"after"


def test_a_restore_ends_faults_and_does_not_wait_for_replicas(three, clients):
    three.create_topic("t", 3)
    clients.writer().send("t", b"saved")
    snapshot = three.snapshot()
    three.faults.kill(three.leader("t"))
    three.leader("t")
    three.restore(snapshot)
    assert [len(each.isr) for each in three.topics()["t"]] == [3, 3, 3]
    three.assert_values("t", ["saved"])


@pytest.mark.parametrize("saved", [[], ["saved"]], ids=["empty", "filled"])
def test_a_kill_right_after_a_restore_brings_back_no_record(saved):
    def write(values):
        with connect(Producer, cluster.bootstrap) as producer:
            for value in values:
                producer.send("t", value.encode())

    with Cluster(fsync=True) as cluster:
        cluster.create_topic("t")
        write(saved)
        snapshot = cluster.snapshot()
        write(5 * ["of the previous test"])
        cluster.restore(snapshot)
        with cluster.faults.kill(cluster.leader("t")):
            pass
        cluster.assert_values("t", saved)


def test_a_kill_right_after_a_reset_brings_back_no_record_of_a_wide_topic():
    count = 400  # The broker creates so many logs in the background.
    with Cluster(fsync=True, topics={"t": count}) as cluster:
        with connect(Producer, cluster.bootstrap) as producer:
            for partition in range(count):
                producer.send("t", b"of the previous test", partition=partition)
        cluster.reset()
        with cluster.faults.kill(cluster.leader("t")):
            pass
        assert cluster.records("t") == []


def test_snapshot_requires_healthy_nodes_and_the_same_cluster(one, three):
    with pytest.raises(ValueError, match="another cluster"):
        three.restore(one.snapshot())
    with one.faults.pause(1), pytest.raises(ClusterError, match="end the faults"):
        one.snapshot()


def test_reset_clears_quota_usage(one):
    def limit(admin):
        limits = {"producer_byte_rate": 1000, "controller_mutation_rate": 1}
        admin.alter_client_quotas({"client-id": "thrifty"}, limits)
        wait_until(lambda: admin.describe_client_quotas({"client-id": "thrifty"}))

    with connect(Admin, one.bootstrap, client_id="thrifty") as admin:
        limit(admin)
        admin.create_topic(NewTopic("t", 100))
        with connect(Producer, one.bootstrap, client_id="thrifty") as producer:
            producer.send("t", bytes(500_000), partition=0)
    one.reset()
    with connect(Admin, one.bootstrap, client_id="thrifty") as admin:
        limit(admin)
        admin.create_topic(NewTopic("t", 1), timeout_ms=20_000)
    with connect(
        Producer, one.bootstrap, client_id="thrifty", delivery_timeout_ms=40_000
    ) as sender:
        assert [sender.send("t", b"x").offset for _ in range(2)] == [0, 1]
