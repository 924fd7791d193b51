"""Every wait has a timeout with a useful message, and the events include the brokers' log lines."""

import gc
import socket
import struct
import weakref

import pytest
from harness.waiting import wait_until
from platforms.programs import is_running
from testing.foreign_clients import PATIENCE_S

from minikafka.testing import (
    BlockingAdmin,
    BlockingConsumer,
    BlockingProducer,
    BlockingShareConsumer,
    Cluster,
    WaitTimeout,
    connect,
)
from minikafka_client import Admin, Consumer, Producer, ShareConsumer

READS = {
    "iter": lambda consumer: next(iter(consumer)),
    "records": lambda consumer: list(consumer.records()),
    "batches": lambda consumer: list(consumer.batches(timeout_ms=None)),
    "next_batch": lambda consumer: consumer.next_batch(),
}


def texts(cluster, kind):
    return [event.text for event in cluster.events() if event.kind == kind]


def ask_in_version(cluster, key, version):
    host, port = cluster.bootstrap.split(":")
    header = struct.pack(">hhih", key, version, 1, 3) + b"old"
    with socket.create_connection((host, int(port)), PATIENCE_S) as connection:
        connection.sendall(len(header).to_bytes(4) + header)
        while connection.recv(1 << 16):
            continue


@pytest.mark.parametrize("read", READS)
def test_read_timeout_describes_the_consumer_and_leaves_it_usable(one, clients, read):
    one.create_topic("t")
    writer = clients.writer()
    writer.send("t", b"first")
    with connect(Consumer, one.bootstrap, "t", group="g", start="earliest") as consumer:
        assert next(iter(consumer)).value == b"first"
        consumer.read_timeout = "50ms"
        message = (
            "after 0.05 s: minikafka-consumer received no record from t in the group g; t-0 has "
            "no new records"
        )
        with pytest.raises(WaitTimeout, match=message):
            READS[read](consumer)
        consumer.read_timeout = None
        writer.send("t", b"second")
        assert next(iter(consumer)).value == b"second"


async def test_async_read_uses_read_timeout_unless_timeout_ms_is_given(one):
    async with connect(Consumer, one.bootstrap, pattern="none.*", group="g") as consumer:
        consumer.read_timeout = 0
        with pytest.raises(WaitTimeout, match=r"from none\.\* .* it has no assigned partitions"):
            await anext(aiter(consumer))
        assert await consumer.next_batch(20) is None
        assert [record async for record in consumer.records(timeout_ms=20)] == []
    with pytest.raises(RuntimeError, match="this client is closed"):
        consumer.metrics()


def test_a_hook_may_call_its_own_client(one, clients):
    one.create_topic("t")
    writer, opened = clients.writer(), []
    writer.send("t", b"skipped")
    writer.send("t", b"read")

    async def skip_one(places):
        opened[0].seek(("t", 0), 1)

    with (
        one.faults.delay_response("JoinGroup", "1h") as held,
        connect(Consumer, one.bootstrap, "t", group="g", on_assigned=skip_one) as consumer,
    ):
        opened.append(consumer)
        held.end()
        assert next(iter(consumer)).value == b"read"


@pytest.mark.parametrize(
    ("typed", "client"),
    [
        (BlockingProducer, Producer),
        (BlockingConsumer, Consumer),
        (BlockingShareConsumer, ShareConsumer),
        (BlockingAdmin, Admin),
    ],
)
def test_blocking_types_declare_all_public_client_members(typed, client):
    declared = {*vars(typed), *typed.__annotations__} - {"read_timeout"}
    assert {name for name in declared if name[0] != "_"} == {n for n in dir(client) if n[0] != "_"}


def test_assertions_on_an_empty_topic(one, clients):
    one.assert_values("t", [])
    one.assert_no_records("t", during=0)
    assert one.topics() == {}
    writer = clients.writer(linger_ms=200)
    writer.post("t", b"late")
    with pytest.raises(AssertionError, match=r"t should be empty, but has the values \[b'late'\]"):
        one.assert_no_records("t", during=PATIENCE_S)
    with pytest.raises(AssertionError, match=r"t has the values \[b'late'\], but expected \[\]"):
        one.assert_values("t", [])


def test_event_gives_the_reason_for_a_closed_connection(one):
    ask_in_version(one, 2, 0)
    (message,) = texts(one, "connection")
    assert message.startswith("old at 127.0.0.1:")
    assert "LIST_OFFSETS version 0 is not served: ListOffsets has versions 1 to " in message
    assert message.endswith("Kafka 4 has dropped the older ones")
    assert texts(one, "log") == []


def test_events_include_startup_log_at_the_configured_level(launcher):
    config = {"minikafka.log.level": "INFO", "metric.reporters": "x"}
    config["connections.max.idle.ms"] = 200
    with Cluster(launcher=launcher, config=config) as cluster:
        assert "without effect in this version: metric.reporters" in texts(cluster, "log")
        assert len(texts(cluster, "log")) > 1
        host, port = cluster.bootstrap.split(":")
        with socket.create_connection((host, int(port)), PATIENCE_S) as silent:
            assert silent.recv(1) == b""
        assert texts(cluster, "connection")[0].endswith("idle")


def test_a_started_cluster_runs_until_it_is_closed(launcher):
    cluster = weakref.ref(Cluster(launcher=launcher).start())
    gc.collect()
    (pid,) = cluster().pids.values()
    assert cluster().topics() == {}
    cluster().close()
    gc.collect()
    assert cluster() is None
    assert not is_running(pid)


@pytest.mark.parametrize("options", [{"retries": 0}, {"acks": 0}, {"enable_idempotence": True}])
def test_spared_producer_recreates_only_topics_that_it_writes_to(one, clients, options):
    writer = clients.writer(**options)
    for topic in ("t", "other"):
        writer.send(one.create_topic(topic), b"before")
        one.wait_for_records(topic)
    assert one.reset(spare_producers=True) == ["writer"]
    one.assert_no_records("t", during="200ms")  # it would have reconnected after 10 ms
    assert (one.topics(), one.clients(), one.reset()) == ({}, [], [])
    writer.send("t", b"after")
    one.assert_values("t", ["after"])
    assert (list(one.topics()), one.clients()) == (["t"], ["writer"])


def test_a_spared_producer_begins_its_next_transaction(one, clients):
    one.create_topic("t")
    writer = clients.writer(transactional_id="tx")
    for value in (b"1", b"2"):
        writer.send("t", value)
        writer.client.commit_transaction(PATIENCE_S)
        one.assert_values("t", [value])
        one.reset(spare_producers=True)
        assert one.topics() == {}
        writer.client.begin_transaction()


def test_event_names_the_client_that_recreates_a_topic(one, clients):
    consumer = clients.consumer(allow_auto_create_topics=True)
    consumer.subscribe([one.create_topic("t")])
    wait_until(lambda: consumer.poll(0) is None and consumer.assignment())
    assert one.reset(spare_producers=True) == ["reader"]
    wait_until(lambda: "t" in one.topics())
    message = (
        "reader recreated the topic t by requesting its metadata; a client with this id was left "
        "open before a reset"
    )
    assert message in texts(one, "state")


def test_periodic_retention_keeps_backdated_records(launcher):
    with Cluster(launcher=launcher, config={"log.initial.task.delay.ms": 500}) as cluster:
        with connect(Producer, cluster.bootstrap) as producer:
            producer.send(cluster.create_topic("old"), b"1", timestamp_ms=1000)
            producer.send(cluster.create_topic("witness", config={"retention.ms": 1}), b"1")
        cluster.faults.restart(1)
        wait_until(lambda: not cluster.records("witness"))
        cluster.assert_values("old", ["1"], timeout=0)
        cluster.advance("1s")
        cluster.assert_values("old", [])
