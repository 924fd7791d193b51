"""The SDK copes with size limits, quotas, idle connections, changing topics and cancellations.

Each case comes from a public bug report about another Kafka client or framework. `make interop`
also runs these tests against Apache Kafka.
"""

import asyncio
from random import Random
from uuid import uuid4

import kafka.admin
import pytest
from harness.brokers.broker import RunningBroker
from harness.sdk.sdk_topics import committed_records, committed_values, new_topic
from harness.waiting import eventually

from minikafka_client import (
    Admin,
    BrokerError,
    Consumer,
    NewTopic,
    Producer,
    RecordsLost,
    Retry,
    Service,
)

SMALL = {"max.message.bytes": "2000"}


async def test_oversized_record_is_logged(shared_broker: RunningBroker, caplog):
    """This case comes from dpkp/kafka-python#2426."""
    topic = await new_topic(shared_broker, configs=SMALL)
    async with Producer(shared_broker.bootstrap) as producer:
        producer.post(topic, bytes(3000))
        with pytest.raises(RecordsLost):
            await producer.close()
    assert "failed" in caplog.text
    assert "MESSAGE_TOO_LARGE" in caplog.text


async def test_a_large_record_does_not_fail_its_neighbours(shared_broker: RunningBroker):
    """This case comes from confluentinc/librdkafka#488."""
    topic = await new_topic(shared_broker, configs=SMALL)
    async with Producer(shared_broker.bootstrap, on_failure=lambda *_: None) as producer:
        sent = [producer.send(topic, value) for value in (b"a", bytes(3000), b"b")]
        results = await asyncio.gather(*sent, return_exceptions=True)
    assert [isinstance(each, BrokerError) for each in results] == [False, True, False]
    assert await committed_values(shared_broker, topic) == [b"a", b"b"]


async def test_the_size_of_a_request_includes_all_overhead(shared_broker: RunningBroker):
    """This case comes from tulios/kafkajs#949."""
    topic = await new_topic(shared_broker, configs=SMALL)
    async with Producer(shared_broker.bootstrap, max_request_bytes=2000) as producer:
        for size in range(200):
            producer.post(topic, bytes(size), key=b"key", headers={"header": b"value"})
        await producer.flush()
        assert producer.metrics()["record-retry-total"] == 0
    assert len(await committed_values(shared_broker, topic)) == 200


async def dead_letter_of(broker: RunningBroker, topic: str, configs=None):
    dead = await new_topic(broker, configs=configs)
    options = {"group": topic, "dead_letter_topic": dead, "retry": Retry(1)}
    service = Service(lambda _: 1 / 0, broker.bootstrap, topic, fetch_max_wait_ms=20, **options)
    running = asyncio.create_task(service.run())
    await eventually(lambda: running.done() or service.metrics()["dead-letter-total"])
    service.stop()
    await running
    return dead, (await committed_records(broker, dead))[0]


async def test_a_record_that_just_fitted_becomes_a_dead_letter(shared_broker: RunningBroker):
    """This case comes from getsentry/sentry-kafka-schemas#482."""
    topic, value = await new_topic(shared_broker, configs=SMALL), Random(1).randbytes(1920)
    async with Producer(shared_broker.bootstrap) as producer:
        await producer.send(topic, value)
    assert (await dead_letter_of(shared_broker, topic, SMALL))[1].value == value


async def test_the_headers_of_a_dead_letter_do_not_grow(shared_broker: RunningBroker):
    """This case comes from spring-projects/spring-kafka#1996."""
    topic = await new_topic(shared_broker)
    async with Producer(shared_broker.bootstrap) as producer:
        await producer.send(topic, b"1")
    dead, first = await dead_letter_of(shared_broker, topic)
    _, second = await dead_letter_of(shared_broker, dead)
    assert [name for name, _ in second.headers] == [name for name, _ in first.headers]


async def test_a_throttled_producer_neither_fails_nor_repeats(shared_broker: RunningBroker):
    """This case comes from confluentinc/librdkafka#1958 and thomhurst/Dekaf#1626."""
    topic = await new_topic(shared_broker)
    async with Admin(shared_broker.bootstrap) as admin:
        await admin.alter_client_quotas({"client-id": topic}, {"producer_byte_rate": 1000})
    options = {"client_id": topic, "enable_idempotence": False, "acks": 1}
    sent = []
    async with Producer(shared_broker.bootstrap, **options) as producer:
        while sum(times > 0 for times in sent) < 3:
            await producer.send(topic, bytes(200))
            sent.append(producer.metrics()["throttle-time-total"])
    assert len(await committed_values(shared_broker, topic)) == len(sent)


async def test_idle_connection_is_closed_and_reopened(shared_broker: RunningBroker):
    """This case comes from dpkp/kafka-python#1050 and PostHog/posthog#46216."""
    topic = await new_topic(shared_broker)
    async with Producer(shared_broker.bootstrap, connections_max_idle_ms=50) as producer:
        await producer.send(topic, b"1")
        await eventually(lambda: producer.metrics()["connection-count"] == 0)
        assert (await producer.send(topic, b"2")).offset == 1


def test_topics_can_be_deleted_and_recreated_immediately(shared_broker: RunningBroker):
    """This case comes from dpkp/kafka-python#2557."""
    names = [f"again-{uuid4().hex}" for _ in range(3)]
    admin = kafka.admin.KafkaAdminClient(bootstrap_servers=shared_broker.bootstrap)
    try:
        for _ in range(3):
            admin.create_topics([kafka.admin.NewTopic(name, 1, 1) for name in names])
            admin.delete_topics(names)
    finally:
        admin.close()


async def test_consumer_started_before_its_topic_misses_no_record(shared_broker: RunningBroker):
    """This case comes from elastic/apm-agent-python#2647."""
    bootstrap, topic = shared_broker.bootstrap, f"later-{uuid4().hex}"
    options = {"group": topic, "allow_auto_create_topics": False, "heartbeat_interval_ms": 50}
    async with Consumer(bootstrap, topic, fetch_max_wait_ms=20, **options) as consumer:
        async with Admin(bootstrap) as admin, Producer(bootstrap) as producer:
            await admin.create_topic(NewTopic(topic))
            await producer.send(topic, b"first")
        assert (await consumer.next_batch(30_000)).values() == [b"first"]


async def test_service_continues_after_a_cancellation_in_its_handler(shared_broker: RunningBroker):
    """This case comes from spring-cloud/spring-cloud-stream#1928 and ciena/afkak#95."""
    topic, calls = await new_topic(shared_broker), []
    async with Producer(shared_broker.bootstrap) as producer:
        await producer.send_many(topic, [b"1", b"2"], keys=[b"same"] * 2)

    async def handle(record):
        calls.append(record.value)
        if len(calls) == 1:
            raise asyncio.CancelledError

    service = Service(handle, shared_broker.bootstrap, topic, group=topic, fetch_max_wait_ms=20)
    running = asyncio.create_task(service.run())
    await eventually(lambda: len(calls) == 3)
    service.stop()
    await running
    assert calls == [b"1", b"1", b"2"]
