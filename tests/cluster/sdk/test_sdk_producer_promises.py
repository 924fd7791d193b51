"""Every accepted record is written or reported as failed, and cannot make other records fail."""

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.relay import Relay
from harness.sdk.sdk_topics import committed_records, committed_values, new_topic
from harness.waiting import eventually

from minikafka.protocol.apis import ApiKey
from minikafka_client import (
    Admin,
    Closed,
    ConfigError,
    NewTopic,
    Producer,
    RecordsLost,
    SerializationError,
    W3CTracer,
)
from minikafka_client.producer.key_hashes import KeyHashes
from minikafka_client.serialization.interfaces import SerializationContext, Serializer
from minikafka_client.serializers import serialize_json, serialize_str

VALUES = [b"%100d" % number for number in range(300)]


@pytest.fixture
async def producer(shared_broker: RunningBroker) -> AsyncIterator[Producer]:
    async with Producer(shared_broker.bootstrap, retry_backoff_ms=10) as started:
        yield started


@pytest.fixture
async def topic(shared_broker: RunningBroker) -> str:
    return await new_topic(shared_broker)


async def test_send_rejects_malformed_records_synchronously(
    shared_broker: RunningBroker, producer: Producer, topic: str
) -> None:
    malformed: list[dict[str, Any]] = [
        *({"timestamp_ms": each} for each in (1.5, 1 << 70, -2, "now")),
        *({"partition": each} for each in (-1, 0.0, "0")),
        *({"headers": each} for each in ({"\udc80": b""}, {1: b""}, {"a": "text"}, ["abc"])),
        *({"topic": each} for each in (None, b"t", "\udc80", "t" * 40_000)),
        {"key": 1},
        {"value": bytes(101 << 20)},
    ]
    await producer.partitions(topic)
    for arguments in malformed:
        producer.post(topic, b"good", headers=[(b"name", b"1")])
        with pytest.raises((TypeError, ValueError)):
            producer.post(**{"topic": topic, "value": b"bad", **arguments})
    with pytest.raises(TypeError):
        await producer.send_many(topic, [b"bad"] * 10_000 + ["text"])
    await producer.flush()
    found = [(r.value, list(r.headers)) for r in await committed_records(shared_broker, topic)]
    assert found == [(b"good", [("name", b"1")])] * len(malformed)


async def test_only_the_records_that_the_broker_refuses_fail(
    shared_broker: RunningBroker, producer: Producer
) -> None:
    """Covers KAFKA-8350 and KAFKA-19479: `flush` waits for the parts of a split batch."""
    configs = {"max.message.bytes": "3000", "cleanup.policy": "compact"}
    topic = await new_topic(shared_broker, configs=configs)
    values = [b"x" * 4000 if number == 77 else VALUES[number % 300] for number in range(900)]
    keys = [None if number in (0, 5, 6, 899) else b"%d" % number for number in range(900)]
    handles = [producer.send(topic, v, key=k) for k, v in zip(keys, values, strict=True)]
    await producer.flush()
    assert all(each.done for each in handles)
    assert [number for number, each in enumerate(handles) if each.failure] == [0, 5, 6, 77, 899]
    assert "4000 bytes" in str(handles[77].failure)
    assert "max.message.bytes" in str(handles[77].failure)
    written = [((await h).offset, k) for h, k in zip(handles, keys, strict=True) if not h.failure]
    assert [(r.offset, r.key) for r in await committed_records(shared_broker, topic)] == written
    assert producer.metrics()["buffer-used-bytes"] == 0


@pytest.mark.parametrize("acks", ["all", 0])
async def test_cancelled_async_with_block_still_delivers_its_records(
    shared_broker: RunningBroker, topic: str, acks: Any
) -> None:
    values = [b"x" * 100_000] * 150  # This is more than the socket buffers hold.

    async def cancelled() -> None:
        options = {"acks": acks, "linger_ms": 10_000, "close_timeout_ms": 30_000}
        async with (
            asyncio.timeout(None) as timeout,
            Producer(shared_broker.bootstrap, **options) as p,
        ):
            for value in values:
                p.post(topic, value)
            timeout.reschedule(0)
            await asyncio.Event().wait()

    # Wait for the leader here, because acks=0 would not retry.
    await committed_values(shared_broker, topic)
    with pytest.raises(TimeoutError):
        await cancelled()
    # With acks=0, the broker may not have flushed the records yet.
    await eventually(
        lambda: committed_values(shared_broker, topic), lambda found: len(found) == len(values)
    )


async def test_close_reports_undelivered_records(shared_broker: RunningBroker, topic: str) -> None:
    reported = []

    async def on_failure(topic: str, partition: int, count: int, error: Exception) -> None:
        reported.append((partition, count, type(error)))

    async with Relay(shared_broker) as relay, Producer(relay.bootstrap, on_failure=on_failure) as p:
        await p.send(topic, b"first")
        relay.hold(ApiKey.PRODUCE, ApiKey.METADATA)
        for name in (topic, topic, f"{topic}-unknown"):
            p.post(name, b"left")
        await asyncio.gather(p.close(20), p.close(20))
    assert reported == [(0, 2, Closed), (-1, 1, Closed)]


async def test_failures_reach_the_log(
    shared_broker: RunningBroker, producer: Producer, topic: str, caplog: pytest.LogCaptureFixture
) -> None:
    producer.post("not a topic", b"x")
    with pytest.raises(RecordsLost):
        await producer.flush()
    assert "1 record(s) for not a topic failed" in caplog.text

    def resend_and_raise(*_: object) -> None:
        hooked.post(topic, b"from the hook")
        raise KeyError("a bug in the hook")

    async with Producer(shared_broker.bootstrap, on_failure=resend_and_raise) as hooked:
        hooked.post("not a topic", b"x")
        with pytest.raises(RecordsLost):
            await hooked.flush()
    assert "a bug in the hook" in caplog.text
    assert await committed_values(shared_broker, topic) == [b"from the hook"]


async def test_producer_follows_an_extended_and_recreated_topic(
    shared_broker: RunningBroker, topic: str
) -> None:
    bootstrap = shared_broker.bootstrap
    async with Admin(bootstrap) as admin, Producer(bootstrap) as producer:
        await producer.send(topic, b"first")
        await admin.create_partitions(topic, 4)
        assert (await producer.send(topic, b"new", partition=3)).partition == 3
        await admin.delete_topic(topic)
        await admin.create_topic(NewTopic(topic, 1))
        await committed_values(shared_broker, topic)
        keys = [value for value in VALUES if KeyHashes()[value] % 4 != 3]
        pinned = producer.send(topic, b"gone", partition=3)
        await producer.send_many(topic, keys, keys=keys)
        with pytest.raises(ConfigError, match="no partition 3"):
            await pinned
    assert sorted(await committed_values(shared_broker, topic)) == keys


async def test_ready_yields_so_that_records_are_sent(producer: Producer, topic: str) -> None:
    await producer.send(topic, b"first")
    requests = producer.metrics()["request-total"]
    for value in VALUES:
        producer.post(topic, value)
    await producer.ready()
    assert producer.metrics()["request-total"] > requests


async def test_send_many_returns_only_the_offsets_of_its_records(
    shared_broker: RunningBroker, producer: Producer
) -> None:
    topic = await new_topic(shared_broker, 3, {"max.message.bytes": "5000"})
    keys = [b"%d" % (number % 7) for number in range(len(VALUES) + 1)]
    values = [*VALUES, None]
    await producer.partitions(topic)
    producer.post(topic, b"another caller's", key=keys[0])
    sent = await producer.send_many(topic, values, keys=keys, headers={"mine": b""})
    records = [each for each in await committed_records(shared_broker, topic) if each.headers]
    positions = [(b.partition, b.base_offset + n) for b in sent for n in range(b.record_count)]
    assert sorted(positions) == [(each.partition, each.offset) for each in records]
    expected = [(KeyHashes()[k] % 3, k, v) for k, v in zip(keys, values, strict=True)]
    assert [(r.partition, r.key, r.value) for r in records] == sorted(expected, key=lambda e: e[0])


async def test_calls_of_send_many_share_a_small_buffer(shared_broker: RunningBroker) -> None:
    topic = await new_topic(shared_broker, 3)
    lists = [[name + value for value in VALUES] for name in (b"a", b"b")]
    async with Producer(shared_broker.bootstrap, buffer_bytes=4000) as producer:
        results = await asyncio.gather(*(producer.send_many(topic, v, keys=v) for v in lists))
    stored = {
        (r.partition, r.offset): r.value for r in await committed_records(shared_broker, topic)
    }
    assert len(stored) == 2 * len(VALUES)
    for values, sent in zip(lists, results, strict=True):
        for partition in range(3):
            runs = [each for each in sent if each.partition == partition]
            offsets = [run.base_offset + n for run in runs for n in range(run.record_count)]
            expected = [value for value in values if KeyHashes()[value] % 3 == partition]
            assert [stored[partition, offset] for offset in offsets] == expected


async def test_the_caller_may_reuse_its_buffers(
    shared_broker: RunningBroker, producer: Producer, topic: str
) -> None:
    for _ in ("before the topic is known", "and after"):
        buffer: Any = bytearray(b"old")
        headers = [("name", b"old")]
        handle = producer.send(topic, buffer, key=buffer, headers=headers)
        buffer[:], headers[0] = b"new", ("name", b"new")
        await handle
    found = [(r.key, r.value, r.headers) for r in await committed_records(shared_broker, topic)]
    assert found == [(b"old", b"old", (("name", b"old"),))] * 2


class BoundJson(Serializer[Any]):
    async def bind(self, context: SerializationContext) -> Callable[[Any], bytes]:
        return serialize_json


async def test_serializers_partitioner_and_tracer(shared_broker: RunningBroker) -> None:
    topic, tracer = await new_topic(shared_broker, 3), W3CTracer()
    async with Producer(
        shared_broker.bootstrap,
        key_serializer=serialize_str,
        value_serializer=BoundJson(),
        partitioner=lambda key, partitions, available: int(key or 2),
        tracer=tracer,
    ) as producer:
        with tracer.trace() as context:
            reused = [1]
            producer.post(topic, reused, key="1")
            reused.append(2)
            bad = [producer.send(topic, {1}), producer.send(topic, 0, key="no number")]
            await producer.send_many(topic, [reused, None])
        assert [type(each.failure) for each in bad] == [SerializationError, ConfigError]
        with pytest.raises(SerializationError):
            producer.send(topic, {1})
    records = await committed_records(shared_broker, topic)
    assert [(r.partition, r.value) for r in records] == [(1, b"[1]"), (2, b"[1,2]"), (2, None)]
    assert all(context.from_headers(each.headers) == context for each in records)
