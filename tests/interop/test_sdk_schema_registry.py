"""Tests the SDK's serializers with two registries and against confluent-kafka's serializers."""

import json
from collections.abc import AsyncIterator, Iterator
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import serialization
from confluent_kafka.schema_registry import SchemaRegistryClient, avro, json_schema, protobuf
from google.protobuf import descriptor_pool, message_factory, text_format
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from harness.brokers.broker import RunningBroker
from harness.guides import Reader
from harness.schemas.registry import running_registry

from minikafka.testing import Cluster
from minikafka_client import Admin, SchemaRegistryError
from minikafka_client.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistry,
    record_name_strategy,
    topic_record_name_strategy,
)
from minikafka_client.schema_registry.avro import AvroDeserializer, AvroSerializer
from minikafka_client.schema_registry.json_schema import (
    JsonSchemaDeserializer,
    JsonSchemaSerializer,
)
from minikafka_client.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from minikafka_client.serializers import Deserializer, SerializationContext, Serializer

BY_TOPIC = {"subject.name.strategy.type": "TOPIC"}
PROTO_FILES = (
    """name: "common/money.proto" package: "common" syntax: "proto3"
    message_type { name: "Money" field { name: "cents" number: 1 type: TYPE_INT64 } }""",
    """name: "shop.proto" package: "shop" syntax: "proto3"
    message_type { name: "Order" field { name: "id" number: 1 type: TYPE_INT64 }
      nested_type { name: "Note" }
      nested_type { name: "Line" field { name: "id" number: 1 type: TYPE_INT64 } } }
    message_type { name: "Refund" field { name: "id" number: 1 type: TYPE_INT64 } }""",
    """name: "bill.proto" package: "shop" syntax: "proto3" dependency: "common/money.proto"
    message_type { name: "Bill" field { name: "id" number: 1 type: TYPE_INT64 }
      field { name: "total" number: 2 type: TYPE_MESSAGE type_name: ".common.Money" } }""",
)


@pytest.fixture(scope="module", params=["apicurio", "minikafka"])
def url(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    if request.param == "minikafka":
        with Cluster(registry=True) as cluster:
            yield cluster.start_registry()
    else:
        with running_registry(tmp_path_factory.mktemp("registry")) as running:
            yield running


@pytest.fixture
async def registry(url: str) -> AsyncIterator[SchemaRegistry]:
    async with SchemaRegistry(url, timeout_ms=60_000) as made:
        yield made


@pytest.fixture(scope="module")
def theirs(url: str) -> Iterator[SchemaRegistryClient]:
    with SchemaRegistryClient({"url": url, "timeout": 60}) as client:
        yield client


def their_context(topic: str) -> serialization.SerializationContext:
    return serialization.SerializationContext(topic, serialization.MessageField.VALUE)


async def write(serializer: Serializer[Any], topic: str, data: Any) -> bytes:
    return (await serializer.bind(SerializationContext(topic, "value")))(data)


async def read(deserializer: Deserializer[Any], data: bytes) -> Any:
    context = SerializationContext("any", "value")
    await deserializer.prepare([data], context)
    return deserializer.deserialize(data, context)


def record(name: str, /, *more: dict[str, Any], **types: Any) -> str:
    fields = [*({"name": field, "type": kind} for field, kind in types.items()), *more]
    return json.dumps({"type": "record", "name": name, "namespace": "shop", "fields": fields})


def message_class(name: str) -> Any:
    pool = descriptor_pool.DescriptorPool()
    for text in PROTO_FILES:
        pool.Add(text_format.Parse(text, FileDescriptorProto()))
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))


AVRO = {
    "logical": (
        record(
            "Payment",
            at={"type": "long", "logicalType": "timestamp-millis"},
            amount={"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
            note=["null", "string"],
        ),
        {"at": datetime(2024, 5, 1, tzinfo=UTC), "amount": Decimal("12.30"), "note": "süß"},
    ),
    "string": ('{"type": "string"}', "text"),
    "bytes": ('"bytes"', b"\x01raw"),
}


@pytest.mark.parametrize("topic", AVRO)
async def test_avro_both_ways(
    registry: SchemaRegistry, theirs: SchemaRegistryClient, topic: str
) -> None:
    schema, value = AVRO[topic]
    ours = await write(AvroSerializer(registry, schema), topic, value)
    assert avro.AvroDeserializer(theirs, conf=BY_TOPIC)(ours, their_context(topic)) == value
    written = avro.AvroSerializer(theirs, schema, conf=BY_TOPIC)(value, their_context(topic))
    assert written[5:] == ours[5:]
    assert await read(AvroDeserializer(registry), written) == value


async def test_json_schema_both_ways(
    registry: SchemaRegistry, theirs: SchemaRegistryClient
) -> None:
    schema = json.dumps({"title": "Click", "properties": {"x": {"type": "integer"}}})
    serializer, context = JsonSchemaSerializer(registry, schema), their_context("clicks")
    ours = await write(serializer, "clicks", {"x": 1})
    reader = json_schema.JSONDeserializer(None, schema_registry_client=theirs, conf=BY_TOPIC)
    assert reader(ours, context) == {"x": 1}
    written = json_schema.JSONSerializer(schema, theirs, conf=BY_TOPIC)({"x": 2}, context)
    assert await read(JsonSchemaDeserializer(registry), written) == {"x": 2}
    with pytest.raises(ValueError, match=r"\$\.x: 'one' is not of type 'integer'"):
        await write(serializer, "clicks", {"x": "one"})
    with pytest.raises(ValueError, match="not of type"):
        await read(JsonSchemaDeserializer(registry), ours[:5] + b'{"x": null}')


@pytest.mark.parametrize("name", ["shop.Order", "shop.Refund", "shop.Order.Line", "shop.Bill"])
async def test_protobuf_both_ways(
    registry: SchemaRegistry, theirs: SchemaRegistryClient, name: str
) -> None:
    kind, context = message_class(name), their_context(name)
    ours = await write(ProtobufSerializer(registry, kind), name, kind(id=7))
    assert protobuf.ProtobufDeserializer(kind, BY_TOPIC)(ours, context) == kind(id=7)
    written = protobuf.ProtobufSerializer(kind, theirs, BY_TOPIC)(kind(id=7), context)
    assert written == ours
    assert ProtobufDeserializer(kind)(written) == kind(id=7)
    assert await read(ProtobufDeserializer(kind, registry=registry), written) == kind(id=7)


async def test_protobuf_indexes_in_a_file_that_was_registered_as_text(
    registry: SchemaRegistry,
) -> None:
    text = """syntax = "proto3"; package shop; message Added {}
        message Order { map<string, string> tags = 2; message Line { int64 id = 1; } }"""
    await registry.register("lines-value", Schema(text, "PROTOBUF"))
    line = message_class("shop.Order.Line")
    data = await write(ProtobufSerializer(registry, line, use_latest_version=True), "lines", line())
    assert data[5:] == b"\4\2\0"


async def test_avro_references(registry: SchemaRegistry, theirs: SchemaRegistryClient) -> None:
    await registry.register("types/address", Schema(record("Address", city="string")))
    address = SchemaReference("shop.Address", "types/address", 1)
    schema = Schema(record("Trip", start="shop.Address", end="shop.Address"), "AVRO", [address])
    trip = {"start": {"city": "Oslo"}, "end": {"city": "Rome"}}
    data = await write(AvroSerializer(registry, schema), "trips", trip)
    assert await read(AvroDeserializer(registry), data) == trip
    assert await read(AvroDeserializer(registry, schema), data) == trip
    assert avro.AvroDeserializer(theirs, conf=BY_TOPIC)(data, their_context("trips")) == trip
    union = Schema(
        '["shop.Address", "shop.Trip"]',
        "AVRO",
        [address, SchemaReference("shop.Trip", "trips-value", 1)],
    )
    data = await write(AvroSerializer(registry, union), "events", trip)
    assert await read(AvroDeserializer(registry), data) == trip


async def test_json_schema_references(registry: SchemaRegistry) -> None:
    age = {"$schema": "http://json-schema.org/draft-07/schema#", "type": "integer", "minimum": 0}
    await registry.register("age", Schema(json.dumps(age), "JSON"))
    text = json.dumps({"properties": {"age": {"$ref": "age.json"}}})
    serializer = JsonSchemaSerializer(
        registry, Schema(text, "JSON", [SchemaReference("age.json", "age", 1)])
    )
    data = await write(serializer, "people", {"age": 3})
    assert await read(JsonSchemaDeserializer(registry), data) == {"age": 3}
    with pytest.raises(ValueError, match="minimum"):
        await write(serializer, "people", {"age": -1})


async def test_a_schema_evolves(registry: SchemaRegistry) -> None:
    second = record("User", {"name": "tier", "type": "int", "default": 1}, id="long")
    breaking = record("User", id="string")
    old = await write(AvroSerializer(registry, record("User", id="long")), "users", {"id": 5})
    await registry.set_compatibility("users-value", "BACKWARD")
    assert await registry.is_compatible("users-value", Schema(second))
    assert not await registry.is_compatible("users-value", Schema(breaking))
    with pytest.raises(SchemaRegistryError) as refused:
        await write(AvroSerializer(registry, breaking), "users", {"id": "5"})
    assert (refused.value.status, refused.value.retriable) == (409, False)
    await registry.register("users-value", Schema(second))
    assert await registry.list_versions("users-value") == [1, 2]
    assert await read(AvroDeserializer(registry, second), old) == {"id": 5, "tier": 1}
    new = await write(AvroSerializer(registry, use_latest_version=True), "users", {"id": 6})
    assert await read(AvroDeserializer(registry), new) == {"id": 6, "tier": 1}
    await registry.delete_subject("users-value")
    assert "users-value" not in await registry.list_subjects()


async def test_without_auto_registration(registry: SchemaRegistry) -> None:
    schema = record("Strict", id="long")
    serializer = AvroSerializer(registry, schema, auto_register_schemas=False)
    with pytest.raises(SchemaRegistryError, match="register the schema for strict-value first"):
        await write(serializer, "strict", {"id": 1})
    assert "strict-value" not in await registry.list_subjects()
    schema_id = await registry.register("strict-value", Schema(schema))
    assert await write(serializer, "strict", {"id": 1}) == schema_id.to_bytes(5) + b"\x02"


async def test_subject_name_strategies(registry: SchemaRegistry) -> None:
    schema = record("Named", id="long")
    for strategy in (record_name_strategy, topic_record_name_strategy):
        await write(
            AvroSerializer(registry, schema, subject_name_strategy=strategy), "t", {"id": 1}
        )
    await AvroSerializer(registry, schema).bind(SerializationContext("t", "key"))
    assert {"shop.Named", "t-shop.Named", "t-key"} <= set(await registry.list_subjects())


async def test_unknown_id_is_a_record_error_and_wrong_url_is_a_registry_error(url: str) -> None:
    data = (999_999).to_bytes(5)
    with pytest.raises(ValueError, match="schema id 999999 is unknown"):
        await read(AvroDeserializer(SchemaRegistry(url, max_lag_ms=0)), data)
    with pytest.raises(ValueError, match="is unknown"):
        await read(AvroDeserializer(SchemaRegistry(url)), b"\1" * 17)
    with pytest.raises(SchemaRegistryError, match="HTTP 404"):
        await read(AvroDeserializer(SchemaRegistry(f"{url}/wrong")), data)


async def test_example_from_the_documentation(
    url: str, broker: RunningBroker, tmp_path: Path
) -> None:
    with Reader(tmp_path, broker.bootstrap, replace={"http://127.0.0.1:8081": url}) as reader:
        reader.follow("client/serializers.md", "Write and read Avro")
    async with Admin(broker.bootstrap) as admin:  # The next registry does not know the record's id.
        await admin.delete_topic("customers")
