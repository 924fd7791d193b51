"""Neither kind of producer stores a record that its serializer cannot write as asked."""

import asyncio

import pytest
from harness.schemas.registry_stand_in import standing_in_thread
from harness.sdk.sdk_topics import committed_values, new_topic
from harness.waiting import wait_until

from minikafka_client import ConfigError, Producer, SerializationError, blocking
from minikafka_client.schema_registry import SchemaRegistry, rechecks
from minikafka_client.schema_registry.avro import AvroSerializer

PAYMENT = {"type": "record", "name": "Payment", "fields": [{"name": "card", "type": "string"}]}
RULE = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT"}


@pytest.mark.parametrize("is_blocking", [False, True])
@pytest.mark.parametrize(
    ("rules", "value", "error", "reason"),
    [
        ([RULE], {"card": "1"}, ConfigError, "write with Confluent's serializers"),
        ([], {"card": "1", "pin": "2"}, SerializationError, "Payment has no field pin"),
    ],
)
async def test_each_send_is_refused(shared_broker, is_blocking, rules, value, error, reason):
    def send_blocking():
        with blocking.Producer(shared_broker.bootstrap, value_serializer=serializer) as producer:
            for _ in range(2):
                with pytest.raises(error, match=reason):
                    producer.send(topic, value)

    async def send():
        async with Producer(shared_broker.bootstrap, value_serializer=serializer) as producer:
            for _ in range(2):
                with pytest.raises(error, match=reason):
                    await producer.send(topic, value)

    topic = await new_topic(shared_broker, 1)
    with standing_in_thread() as server:
        server.add(f"{topic}-value", PAYMENT)["ruleSet"] = {"domainRules": rules}
        async with SchemaRegistry(server.url) as registry:
            serializer = AvroSerializer(registry, PAYMENT)
            await (asyncio.to_thread(send_blocking) if is_blocking else send())
    assert await committed_values(shared_broker, topic) == []


async def test_a_running_producer_stops_after_a_hard_delete(shared_broker, monkeypatch):
    def send_until_refused():
        serializer = AvroSerializer(registry, PAYMENT)
        with blocking.Producer(shared_broker.bootstrap, value_serializer=serializer) as producer:
            producer.send(topic, {"card": "1"})
            server.versions.clear()
            wait_until(lambda: not producer.send(topic, {"card": "2"}))

    monkeypatch.setattr(rechecks, "_INTERVAL_S", 0.01)
    topic = await new_topic(shared_broker, 1)
    with standing_in_thread() as server:
        async with SchemaRegistry(server.url) as registry:
            with pytest.raises(SerializationError, match="no longer has schema") as raised:
                await asyncio.to_thread(send_until_refused)
    assert isinstance(raised.value.__cause__, ConfigError)
