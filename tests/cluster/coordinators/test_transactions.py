"""Tests transactions with confluent-kafka, and the `minikafka transactions` command."""

import json
from collections.abc import Iterator
from typing import Any

import pytest
from cluster.cli.test_cli import Tools
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from harness.brokers.broker import RunningBroker, wait_for_output
from harness.protocol.peer import Peer, Topic, batch_of
from harness.waiting import TIMEOUT_S, wait_until

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest

TRANSACTION_TIMEOUT_MS = 300_000  # Tests run commands while a transaction is open.


def producer(broker: RunningBroker, transactional_id: str, **settings: Any) -> Producer:
    made = Producer(
        {
            "bootstrap.servers": broker.bootstrap,
            "transactional.id": transactional_id,
            "transaction.timeout.ms": TRANSACTION_TIMEOUT_MS,
            **{key.replace("_", "."): value for key, value in settings.items()},
        }
    )
    made.init_transactions(TIMEOUT_S)
    return made


def consumer(broker: RunningBroker, group: str, isolation: str = "read_committed") -> Consumer:
    return Consumer(
        {
            "bootstrap.servers": broker.bootstrap,
            "group.id": group,
            "isolation.level": isolation,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
        }
    )


def messages(reader: Consumer) -> Iterator[Any]:
    """Yield messages up to the end of a partition."""
    while True:
        message = reader.poll(TIMEOUT_S)
        assert message is not None, "nothing came in time"
        if message.error():
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            return
        yield message


def wait_for_markers(broker: RunningBroker, topic: str) -> None:
    """Wait until no transaction is open. The coordinator writes markers after it has responded."""
    with Peer(broker.host, broker.port) as peer:
        wait_until(
            lambda: Topic(peer, topic).fetch(0),
            lambda found: not found.error_code and found.last_stable_offset == found.high_watermark,
        )


def read(broker: RunningBroker, topic: str, isolation: str = "read_committed") -> list[bytes]:
    wait_for_markers(broker, topic)
    reader = consumer(broker, "reader", isolation)
    reader.assign([TopicPartition(topic, 0, 0)])
    try:
        return [message.value() for message in messages(reader)]
    finally:
        reader.close()


def create(broker: RunningBroker, topic: str) -> str:
    with broker.connect() as wire:
        wire.create_topic(topic, 1)
    return topic


def test_committed_readers_see_whole_transactions_or_nothing(shared_broker: RunningBroker) -> None:
    topic = create(shared_broker, "txn-orders")
    writer = producer(shared_broker, "orders")
    for number in range(10):
        writer.begin_transaction()
        for part in (b"a", b"b"):
            writer.produce(topic, b"%d%s" % (number, part))
        if number % 3:
            writer.commit_transaction(TIMEOUT_S)
        else:
            writer.flush(TIMEOUT_S)
            writer.abort_transaction(TIMEOUT_S)
    committed = [b"%d%s" % (n, part) for n in range(10) if n % 3 for part in (b"a", b"b")]
    assert read(shared_broker, topic) == committed
    assert len(read(shared_broker, topic, "read_uncommitted")) == 20


def test_group_resumes_at_the_offset_of_its_last_committed_transaction(
    shared_broker: RunningBroker,
) -> None:
    source, sink = create(shared_broker, "txn-source"), create(shared_broker, "txn-sink")
    feed = Producer({"bootstrap.servers": shared_broker.bootstrap})
    for number in range(30):
        feed.produce(source, b"%d" % number)
    assert feed.flush(TIMEOUT_S) == 0
    for ends in ("commit", "abort", "commit", "commit"):
        # Each iteration acts as a new process that takes over from the previous one.
        writer = producer(shared_broker, "transformer")
        reader = consumer(shared_broker, "txn-transformers")
        reader.subscribe([source])
        writer.begin_transaction()
        taken = []
        for message in messages(reader):
            writer.produce(sink, message.value() + b"!")
            taken.append(message)
            if len(taken) == 10:
                break
        assert len(taken) == 10
        writer.send_offsets_to_transaction(
            [TopicPartition(source, 0, taken[-1].offset() + 1)],
            reader.consumer_group_metadata(),
            TIMEOUT_S,
        )
        if ends == "commit":
            writer.commit_transaction(TIMEOUT_S)
        else:
            writer.abort_transaction(TIMEOUT_S)
        reader.close()
    assert read(shared_broker, sink) == [b"%d!" % number for number in range(30)]


def test_a_second_producer_fences_the_first(shared_broker: RunningBroker) -> None:
    topic = create(shared_broker, "txn-fenced")
    zombie = producer(shared_broker, "one-at-a-time")
    zombie.begin_transaction()
    zombie.produce(topic, b"zombie")
    zombie.flush(TIMEOUT_S)
    successor = producer(shared_broker, "one-at-a-time")
    successor.begin_transaction()
    successor.produce(topic, b"successor")
    successor.commit_transaction(TIMEOUT_S)
    with pytest.raises(KafkaException) as raised:
        zombie.commit_transaction(TIMEOUT_S)
    assert raised.value.args[0].fatal()
    assert read(shared_broker, topic) == [b"successor"]


def test_open_transaction_survives_a_broker_restart(own_broker: RunningBroker) -> None:
    topic = create(own_broker, "txn-survivor")
    writer = producer(own_broker, "survivor")
    writer.begin_transaction()
    writer.produce(topic, b"before")
    writer.flush(TIMEOUT_S)
    own_broker.kill()
    own_broker.start()
    writer.produce(topic, b"after")
    writer.commit_transaction(TIMEOUT_S)
    assert read(own_broker, topic) == [b"before", b"after"]


@pytest.mark.slow
def test_producers_survive_changes_of_the_transaction_version(
    own_broker: RunningBroker,
) -> None:
    topic = create(own_broker, "txn-levels")
    tools = Tools(own_broker)
    old = producer(own_broker, "old")
    expected = []
    for number, change in enumerate(
        (
            ("--downgrade", "transaction.version=1"),
            ("--downgrade", "transaction.version=0"),
            ("--upgrade", "transaction.version=2"),
        )
    ):
        old.begin_transaction()
        old.produce(topic, b"old %d" % number)
        old.flush(TIMEOUT_S)
        tools.run("cluster", "features", *change)
        old.produce(topic, b"old %d, after" % number)
        old.commit_transaction(TIMEOUT_S)
        fresh = producer(own_broker, "fresh")
        fresh.begin_transaction()
        fresh.produce(topic, b"fresh %d" % number)
        fresh.commit_transaction(TIMEOUT_S)
        expected += [b"old %d" % number, b"old %d, after" % number, b"fresh %d" % number]
    assert read(own_broker, topic) == expected


@pytest.mark.slow
def test_feature_levels_survive_a_restart_and_upgrades_are_suggested(
    own_broker: RunningBroker,
) -> None:
    tools = Tools(own_broker)
    tools.run("cluster", "features", "--downgrade", "transaction.version=0")
    own_broker.stop()
    own_broker.start()
    features = {each["feature"]: each for each in tools.json("cluster", "features")}
    assert features["transaction.version"]["finalized"] in (0, None)
    command = "minikafka cluster features --upgrade transaction.version=2"
    assert wait_for_output(own_broker, command).count(command) == 1
    tools.run(*command.split()[1:])
    features = {each["feature"]: each for each in tools.json("cluster", "features")}
    assert features["transaction.version"]["finalized"] == 2


# --- the `transactions` command


@pytest.mark.slow
def test_transactions_are_listed_and_described(shared_broker: RunningBroker) -> None:
    tools = Tools(shared_broker)
    topic = create(shared_broker, "txn-shown")
    writer = producer(shared_broker, "shown")
    assert tools.json("transactions", "list", "--id-pattern", "show.")[0]["state"] == "Empty"
    writer.begin_transaction()
    writer.produce(topic, b"x")
    writer.flush(TIMEOUT_S)
    (described,) = tools.json("transactions", "describe", "shown")
    assert (described["state"], described["partitions"]) == ("Ongoing", [[topic, 0]])
    assert described["timeoutMs"] == TRANSACTION_TIMEOUT_MS
    assert tools.json("transactions", "find-hanging", "--longer-than", "0") == []
    writer.commit_transaction(TIMEOUT_S)
    header, row = tools.out("transactions", "list", "--id-pattern", "shown").splitlines()
    assert header.split()[:2] == ["transactional", "id"]
    assert row.split()[0] == "shown"
    done = tools.run("transactions", "describe", "nobody", code=1)
    assert b"TRANSACTIONAL_ID_NOT_FOUND" in done.stderr


@pytest.mark.slow
def test_hanging_transaction_is_found_and_aborted(own_broker: RunningBroker) -> None:
    tools = Tools(own_broker)
    unverified = "transaction.partition.verification.enable=false"
    tools.run("configs", "alter", "broker", "--set", unverified)
    with Peer(own_broker.host, own_broker.port) as peer:
        topic = Topic.create(peer, "txn-hangs")
        producer(own_broker, "culprit")
        request = InitProducerIdRequest(transactional_id="culprit", transaction_timeout_ms=1000)
        found = peer.call(request, 4)
        assert found.error_code == ErrorCode.NONE
        batch = batch_of(
            b"late",
            producer_id=found.producer_id,
            producer_epoch=found.producer_epoch,
            base_sequence=0,
            transactional=True,
        )
        wait_until(
            lambda: topic.produce(batch, 11, transactional_id="culprit"),
            lambda written: written.error_code == ErrorCode.NONE,
            what="the leader to accept the batch without verifying the transaction",
        )
    (hanging,) = tools.json("transactions", "find-hanging", "--longer-than", "0")
    assert (hanging["topic"], hanging["partition"], hanging["startOffset"]) == ("txn-hangs", 0, 0)
    location = ("txn-hangs", "0", "--start-offset")
    assert (
        json.loads(tools.out("transactions", "abort", *location, "0", "--json"))["startOffset"] == 0
    )
    assert tools.json("transactions", "find-hanging", "--longer-than", "0") == []
    tools.run("transactions", "abort", *location, "0", code=1)
    assert read(own_broker, "txn-hangs") == []


def test_an_option_for_features_may_be_repeated(own_broker: RunningBroker) -> None:
    options = ("--downgrade", "transaction.version=1", "--downgrade", "group.version=0")
    features = Tools(own_broker).json("cluster", "features", *options)
    levels = {each["feature"]: each["finalized"] or 0 for each in features}
    assert (levels["transaction.version"], levels["group.version"]) == (1, 0)
