"""Checks the tables of docs/reference/client-names.md, and calls written for other clients."""

import inspect
import re
from typing import Any

import aiokafka.admin
import confluent_kafka.admin
import kafka
import pytest
from aiokafka.coordinator.assignors.range import RangePartitionAssignor
from harness.brokers.broker import RunningBroker
from harness.documents import table_rows

from minikafka_client import (
    Admin,
    CallOptions,
    ConfigError,
    Consumer,
    NewTopic,
    Producer,
    Service,
    ShareConsumer,
    ShareService,
    TopicPartition,
    load_config,
)
from minikafka_client.options.constructor import native_options
from minikafka_client.options.translation import translate

PAGE = "reference/client-names.md"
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


@pytest.mark.parametrize("row", table_rows(PAGE, "Ignored options"), ids=lambda row: row[-1])
def test_an_ignored_option_is_logged(row, caplog):
    role, *names, instead = row
    assert_they_have(role, names)
    for name in filter(None, names):
        OURS[role][0](NEVER_CONNECTED, **{name: 1})
        assert re.search(f"ignores {name}: .*{re.escape(instead)}", caplog.messages[-1])


@pytest.mark.parametrize(
    ("owner", "other"), [(Producer, Consumer), (Consumer, Producer), (ShareConsumer, Producer)]
)
def test_every_option_may_be_in_a_shared_config(owner, other):
    names = native_options(owner.__init__) - native_options(other.__init__)
    client = other({"bootstrap.servers": NEVER_CONNECTED, **dict.fromkeys(names, "unused")})
    assert client._config == other(NEVER_CONNECTED)._config


async def test_clients_share_a_properties_file(shared_broker, tmp_path):
    path, name = tmp_path / "client.properties", "shared-file"
    path.write_text(
        f"# Saved by Notepad\nbootstrap.servers = {shared_broker.bootstrap} \nacks=all\nretries=3\n"
        "session.timeout.ms=45000\ngroup.id=other\nauto.offset.reset=latest\n"
        "client.dns.lookup=use_all_dns_ips\nbasic.auth.user.info=a:b\nenable.partition.eof=false\n",
        encoding="utf-16",
    )
    config = load_config(path)
    async with Producer(config, api_version=(2, 5)) as producer, Admin(config):
        await producer.send(name, b"x")
    async with Consumer(config, name, group=name, start="earliest") as consumer:
        assert (await anext(aiter(consumer))).value == b"x"
        assert consumer.group_metadata().group_id == name

    async def handle(record):
        seen.append(record.value)
        service.stop()

    seen = []
    for kind in (Service, ShareService):
        group = f"{name}-{kind.__name__}"
        service = kind(handle, config, name, group=group, start="earliest", dead_letter_topic=None)
        await service.run()
    assert seen == [b"x", b"x"]
    path.write_text("sasl.password=first\nS3cret+half\n", encoding="utf-8")
    with pytest.raises(ConfigError, match=r"hidden, after sasl\.password"):
        load_config(path)


@pytest.mark.parametrize("name", ["consistent_random", "murmur2_random"])
async def test_keys_get_the_partitions_that_librdkafka_chooses(shared_broker, name):
    config = {"bootstrap.servers": shared_broker.bootstrap}
    keys = [bytes([255 - n]) * n for n in range(1, 100)] + [b""] * 20
    async with Admin(config) as admin:
        await admin.create_topic(NewTopic(name, partitions=7))
    async with Producer(config, partitioner=name) as producer:
        await producer.send_many(name, [b"send_many"] * len(keys), keys=keys)
        for key in keys:
            await producer.send(name, b"send", key=key)
    is_default = name == "consistent_random"
    extra = {"sticky.partitioning.linger.ms": 0} if is_default else {"partitioner": name}
    theirs = confluent_kafka.Producer(config | extra)
    for key in keys:
        theirs.produce(name, b"theirs", key)
    assert theirs.flush(30) == 0
    async with Consumer(config, name, start="earliest") as consumer:
        reading = aiter(consumer)
        records = [await anext(reading) for _ in range(3 * len(keys))]
    for key in set(keys) - ({b""} if is_default else set()):
        assert len({each.partition for each in records if each.key == key}) == 1
    for writer in (b"send", b"theirs"):
        used = {each.partition for each in records if (each.key, each.value) == (b"", writer)}
        assert (len(used) > 1) == is_default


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
            results[calls[0] or calls[2]] = await result if here.startswith("await ") else result
    assert results["getone"].value == b"a"
    assert [each.value for each in results["getmany"]] == [b"b"]
    assert [each.value for each in results["consume"]] == [b"c", b"d"]
    assert results["offsets_for_times"][tp].offset == 0
    assert (results["committed"], results["end_offsets"]) == ({tp: 1}, {tp: 4})
    assert results["list_consumer_group_offsets"] == {tp: 4}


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
        (Consumer, {"auto_offset_reset": "first"}, "earliest, latest, none"),
        (Producer, {"sesion.timeout.ms": 1}, "not an option"),
        (Producer, {"retrys": 1}, "not an option"),
        (Producer, {"retries": 0, "acks": 1}, "can duplicate"),
        (Producer, {"partitioner": "fnv1a"}, "consistent_random"),
        (Producer, {"ssl.crl.location": "crl.pem"}, "SSLContext"),
        (Producer, {"enable.ssl.certificate.verification": False}, "SSLContext"),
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
