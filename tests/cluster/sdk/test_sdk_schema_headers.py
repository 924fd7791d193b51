"""A forwarded schema id header stays with bytes, and not with a field that gets a new id."""

import asyncio

import pytest
from google.protobuf.wrappers_pb2 import StringValue
from harness.schemas.registry_stand_in import standing_in_thread
from harness.sdk.sdk_topics import new_topic

from minikafka_client import Consumer, Producer, blocking
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.avro import AvroDeserializer, AvroSerializer
from minikafka_client.schema_registry.json_schema import JsonSchemaSerializer
from minikafka_client.schema_registry.protobuf import ProtobufSerializer
from minikafka_client.serializers import SerializerByTopic, SerializerByType

KEY = "__key_schema_id", b"\1" + bytes(16)
VALUE = "__value_schema_id", b"\1" + bytes(range(16))
OWN = "my_schema_id", b"7"
FORWARDED = [KEY, VALUE, OWN, VALUE]
LOOKS_FRAMED = bytes(7)

both_producers = pytest.mark.parametrize("is_blocking", [False, True])


@pytest.fixture
async def registry():
    with standing_in_thread() as server:
        async with SchemaRegistry(server.url) as client:
            yield client


async def stored(broker, topic, **options):
    async with Consumer(broker.bootstrap, topic, until="end", **options) as consumer:
        return [each async for each in consumer]


async def forward(broker, topic, is_blocking, key, value, **options):
    """Send a record four times in different ways, and return the headers that all of them have."""

    def send_blocking():
        with blocking.Producer(broker.bootstrap, **options) as producer:
            for call in producer.send, producer.submit, producer.post:
                call(topic, value, key=key, headers=headers)
            producer.send_many(topic, [value], keys=[key], headers=headers)

    async def send():
        async with Producer(broker.bootstrap, **options) as producer:
            for _ in range(2):  # The first record waits for the registry.
                await producer.send(topic, value, key=key, headers=headers)
            producer.post(topic, value, key=key, headers=headers)
            await producer.send_many(topic, [value], keys=[key], headers=headers)

    headers = [*FORWARDED]
    await (asyncio.to_thread(send_blocking) if is_blocking else send())
    assert headers == FORWARDED
    first, *others = [list(each.headers) for each in await stored(broker, topic)]
    assert others == [first] * 3
    return first


@both_producers
@pytest.mark.parametrize(
    ("kind", "schema", "value"),
    [
        (AvroSerializer, '"string"', "text"),
        (JsonSchemaSerializer, {"type": "string"}, "text"),
        (ProtobufSerializer, StringValue, StringValue(value="text")),
    ],
)
async def test_a_value_loses_its_header(shared_broker, registry, is_blocking, kind, schema, value):
    call = shared_broker, await new_topic(shared_broker, 1), is_blocking, LOOKS_FRAMED, value
    assert await forward(*call, value_serializer=kind(registry, schema)) == [KEY, OWN]


@both_producers
async def test_a_key_loses_its_header(shared_broker, registry, is_blocking):
    call = shared_broker, await new_topic(shared_broker, 1), is_blocking, 7, LOOKS_FRAMED
    serializer = AvroSerializer(registry, '"long"')
    assert await forward(*call, key_serializer=serializer) == [VALUE, OWN, VALUE]


@both_producers
async def test_the_topic_decides(shared_broker, registry, is_blocking):
    copies, blobs = await new_topic(shared_broker, 1), await new_topic(shared_broker, 1)
    serializer = SerializerByTopic({copies: bytes, blobs: AvroSerializer(registry, '"bytes"')})
    for topic, expected in (copies, FORWARDED), (blobs, [KEY, OWN]):
        call = shared_broker, topic, is_blocking, None, LOOKS_FRAMED
        assert await forward(*call, value_serializer=serializer) == expected


@both_producers
async def test_each_records_type_decides(shared_broker, registry, is_blocking):
    class Cents(int):
        pass

    def send_blocking():
        producer = blocking.Producer(shared_broker.bootstrap, **options)
        with producer, producer.transaction() as transaction:
            transaction.send_many(topic, values, headers=FORWARDED)

    async def send():
        producer = Producer(shared_broker.bootstrap, **options)
        async with producer, producer.transaction() as transaction:
            await transaction.send_many(topic, values, headers=FORWARDED)

    topic, values = await new_topic(shared_broker, 1), [1, LOOKS_FRAMED, Cents(2)] * 100
    by_type = SerializerByType({bytes: bytes, int: AvroSerializer(registry, '"long"')})
    options = {"value_serializer": SerializerByTopic({topic: by_type}), "transactional_id": topic}
    # `send_many` has to wait for space several times.
    options |= {"buffer_bytes": 4096, "batch_bytes": 512}
    await (asyncio.to_thread(send_blocking) if is_blocking else send())
    headers = [list(each.headers) for each in await stored(shared_broker, topic)]
    assert headers == [[KEY, OWN], FORWARDED, [KEY, OWN]] * 100


async def test_the_result_is_read_with_its_own_schema(shared_broker, registry):
    topic = await new_topic(shared_broker, 1)
    serializer = AvroSerializer(registry, '"long"')
    await forward(shared_broker, topic, False, None, 1999, value_serializer=serializer)
    records = await stored(shared_broker, topic, value_deserializer=AvroDeserializer(registry))
    assert [each.value for each in records] == [1999] * 4
