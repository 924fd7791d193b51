"""Checks every table row in docs/migrating.md, and constructor calls written for other clients."""

import inspect
import re
from typing import Any

import aiokafka.admin
import confluent_kafka.admin
import kafka
import pytest
from aiokafka.coordinator.assignors.range import RangePartitionAssignor
from harness.broker import RunningBroker
from harness.documents import table_rows

from minikafka_client import (
    Admin,
    CallOptions,
    ConfigError,
    Consumer,
    NewTopic,
    Producer,
    TopicPartition,
)
from minikafka_client.options.translation import translate

PAGE = "migrating.md"
NEVER_CONNECTED = "127.0.0.1:1"
OURS = {"any": (Producer, Consumer, Admin), "producer": (Producer,), "consumer": (Consumer,)}
THEIRS: dict[str, Any] = {
    "producer": (aiokafka.AIOKafkaProducer, kafka.KafkaProducer, confluent_kafka.Producer),
    "consumer": (aiokafka.AIOKafkaConsumer, kafka.KafkaConsumer, confluent_kafka.Consumer),
    "admin": (
        aiokafka.admin.AIOKafkaAdminClient,
        kafka.KafkaAdminClient,
        confluent_kafka.admin.AdminClient,
    ),
}


def assert_they_have(role: str, names: list[str]) -> None:
    of_aiokafka, of_kafka_python, _ = THEIRS.get(role, THEIRS["consumer"])
    assert names[0] in ("", *inspect.signature(of_aiokafka).parameters)
    assert names[1] in ("", *of_kafka_python.DEFAULT_CONFIG)


@pytest.mark.parametrize("row", table_rows(PAGE, "Options"), ids=lambda row: row[-1])
def test_an_option_is_translated(row: list[str]) -> None:
    role, *names, example, here = row
    assert_they_have(role, names)
    scope = {"context": object(), "RangePartitionAssignor": RangePartitionAssignor}
    value, expected = eval(f"{example}, dict({here})", scope)
    for client in OURS[role]:
        native = {*inspect.signature(client).parameters, *CallOptions.__annotations__}
        for name in filter(None, names):
            assert translate(role, native, {name: value}) == expected


@pytest.mark.parametrize("row", table_rows(PAGE, "Unsupported options"), ids=lambda row: row[-1])
def test_unsupported_option_error_names_the_alternative(row: list[str]) -> None:
    role, *names, instead = row
    assert_they_have(role, names)
    for client in OURS[role]:
        for name in filter(None, names):
            with pytest.raises(ConfigError, match=rf"^{name} [\w ]+: .*{re.escape(instead)}"):
                client(NEVER_CONNECTED, **{name: 1})


async def test_the_calls_run_in_the_order_of_the_table(shared_broker: RunningBroker) -> None:
    bootstrap, name = shared_broker.bootstrap, "migrated"
    tp = TopicPartition(name, 0)
    scope = {"topic": name, "group": name, "tp": tp, "NewTopic": NewTopic}
    results = {}
    async with (
        Admin(bootstrap) as scope["admin"],
        Producer(bootstrap) as scope["producer"],
        Producer(bootstrap, transactional_id=name) as scope["transactional"],
        Consumer(bootstrap, group=name, auto_commit_ms=None) as scope["consumer"],
    ):
        for role, *calls, here in table_rows(PAGE, "Methods"):
            for client, call in zip(THEIRS[role], calls, strict=True):
                assert not call or hasattr(client, call.partition("(")[0])
            result = eval(here.removeprefix("await "), scope)
            results[calls[0]] = await result if here.startswith("await ") else result
    assert results["getone"].value == b"a"
    assert results["getmany"].values() == [b"b"]
    assert (results["committed"], results["end_offsets"]) == ({tp: 1}, {tp: 4})
    assert results["list_consumer_group_offsets"] == {tp: 2}


async def test_constructor_calls_of_other_clients_work(shared_broker: RunningBroker) -> None:
    bootstrap, name = shared_broker.bootstrap, "their-names"
    properties = {"bootstrap.servers": bootstrap, "acks": "1", "compression.type": "none"}
    async with Producer(properties) as producer:
        await producer.send(name, b"x")
    async with Consumer(
        name,
        bootstrap_servers=[bootstrap],
        group_id=name,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        auto_commit_interval_ms=1,
    ) as consumer:
        async for _ in consumer:
            consumer.stop()
    async with Admin(bootstrap_servers=bootstrap) as admin:
        assert (await admin.describe_group(name)).state == "Empty"
        assert await admin.list_group_offsets(name) == {}


@pytest.mark.parametrize(
    ("client", "options", "text"),
    [
        (Producer, {"linger_sm": 1}, "did you mean linger_ms"),
        (Producer, {"group_id": "g"}, "group_id is not an option of the producer"),
        (Producer, {"linger.ms": "soon"}, "linger.ms: 'soon' is not a number"),
        (Producer, {"value.serializer": "StringSerializer"}, "pass a synchronous function"),
        (Consumer, {"group": "a", "group.id": "b"}, "group and group.id both set group"),
        (Consumer, {"auto_offset_reset": "none"}, "on_out_of_range='error'"),
        (Admin, {"bootstrap_servers": NEVER_CONNECTED}, "given twice"),
        (Admin, {"ssl.keystore.type": "JKS"}, "convert the store to PEM"),
        (Admin, {"ssl": "ca.pem"}, "a CA file as ssl_cafile"),
        (Admin, {"client_id": 5}, "must be a string"),
        (Producer, {"tracer": object()}, "such as W3CTracer"),
        (Consumer, {"topics": ["a"]}, "follow its bootstrap servers"),
        (Admin, {"request_timeout_ms": None}, "must be a number"),
    ],
)
def test_invalid_option_error_explains_the_mistake(
    client: Any, options: dict[str, Any], text: str
) -> None:
    with pytest.raises(ConfigError, match=text):
        client(NEVER_CONNECTED, **options)
