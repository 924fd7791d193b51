"""Reads records whose schema ids exist in two contexts, with clients that name no context."""

import asyncio
import json
from uuid import uuid4

import pytest
from confluent_kafka import serialization
from confluent_kafka.schema_registry import SchemaRegistryClient, avro
from google.protobuf.duration_pb2 import Duration
from google.protobuf.timestamp_pb2 import Timestamp
from harness.schemas.registry_process import RunningRegistry
from harness.schemas.registry_requests import record
from harness.tools.commands import Commands

from minikafka.console.reading.registry import RegistryDecoder
from minikafka.operations.schema_codecs import SchemaCodecs
from minikafka.operations.schema_codecs.documents import Document
from minikafka.records.record import Record
from minikafka_client import Producer
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.avro import AvroDeserializer
from minikafka_client.schema_registry.json_schema import JsonSchemaDeserializer
from minikafka_client.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from minikafka_client.schema_registry.wire_format import prefix
from minikafka_client.serializers import SerializationContext


@pytest.fixture
def registry(shared_broker, tmp_path):
    topic = f"_schemas-{tmp_path.name}"
    with RunningRegistry(shared_broker.bootstrap, tmp_path / "output", "--topic", topic) as running:
        running.topic = topic
        yield running


def inner_and_outer(kind: str, field: str, target: str = "inner") -> tuple[dict, dict]:
    """Return a schema with one required field, and a schema that only refers to it."""
    if kind == "AVRO":
        name, inner = "Inner", record("Inner", **{field: "int"})["schema"]
        outer = record("Outer", inner="Inner")["schema"]
    elif kind == "JSON":
        name, inner = "inner.json", json.dumps({"required": [field]})
        outer = json.dumps({"properties": {"inner": {"$ref": name}}})
    else:
        name, inner = "inner.proto", f'syntax = "proto3"; message Inner {{ int32 {field} = 1; }}'
        outer = f'syntax = "proto3"; import "{name}"; message Outer {{ Inner inner = 1; }}'
    references = [{"name": name, "subject": target, "version": 1}]
    head = {"schemaType": kind}
    return head | {"schema": inner}, head | {"schema": outer, "references": references}


@pytest.mark.parametrize("kind", ["AVRO", "JSON", "PROTOBUF"])
async def test_every_cache_keeps_the_contexts_apart(registry, shared_broker, kind):
    pay, clicks, shared = (f"{name}-{uuid4().hex}" for name in ("pay", "clicks", "shared"))
    for context, topic, field in ((":.eu:", pay, "cents"), ("", clicks, "x")):
        inner, outer = inner_and_outer(kind, field)
        assert registry.register(f"{context}inner", inner) == 1
        assert registry.register(f"{context}{topic}-value", outer) == 2
    assert registry.register(f":.eu:{shared}-value", inner_and_outer(kind, "x", ":.:inner")[1]) == 3
    written = {}
    async with (
        SchemaRegistry(registry.url) as client,
        Producer(shared_broker.bootstrap) as producer,
    ):
        codecs = SchemaCodecs(client)
        deserializer = (AvroDeserializer if kind == "AVRO" else JsonSchemaDeserializer)(client)
        for topic, schema_id, field in ((pay, 2, "cents"), (clicks, 2, "x"), (shared, 3, "x")):
            codec = await codecs.of_id(schema_id, f"{topic}-value")
            value = written[topic] = {"inner": {field: 7}}
            encoded = codec.encode(Document(json.dumps(value)))
            data = codec.prefix + encoded.indexes + encoded.data
            await producer.send(topic, data)
            console, stored = RegistryDecoder(topic, codecs), Record(0, 0, None, data)
            await console.prepare([stored])
            assert json.loads(console.part(stored, "value").text) == value
            if kind != "PROTOBUF":
                await deserializer.prepare([data], where := SerializationContext(topic, "value"))
                assert deserializer.deserialize(data, where) == value
    words = "consume", *written, "-eJ", "--schema-registry", registry.url
    printed = await asyncio.to_thread(Commands(shared_broker.bootstrap).in_a_process, *words)
    assert {
        each["topic"]: each["value"] for each in map(json.loads, printed.splitlines())
    } == written
    assert registry.output.read_text().count("different schemas in the contexts '.eu', '.'") == 1


async def test_protobuf_deserializer_keeps_the_contexts_apart(registry):
    """It takes only the name of the message type from the registry."""
    messages = {"pay": Duration(seconds=7), "clicks": Timestamp(seconds=7)}
    async with SchemaRegistry(registry.url) as client:
        deserializer = ProtobufDeserializer([Duration, Timestamp], registry=client)
        for (topic, message), context in zip(messages.items(), (":.eu:", ""), strict=True):
            serializer = ProtobufSerializer(client, type(message))
            data = (await serializer.bind(SerializationContext(context + topic, "value")))(message)
            assert data.startswith(prefix(1))
            await deserializer.prepare([data], where := SerializationContext(topic, "value"))
            assert deserializer.deserialize(data, where) == message


def test_confluents_client_finds_nested_references_in_their_context(registry):
    references = [{"name": "Outer", "subject": "outer", "version": 1}]
    top = record("Top", outer="Outer") | {"references": references}
    for context, topic, field in ((":.eu:", "pay", "cents"), ("", "clicks", "x")):
        names = ("inner", "outer", f"{topic}-value")
        for name, body in zip(names, (*inner_and_outer("AVRO", field), top), strict=True):
            registry.register(context + name, body)
    with SchemaRegistryClient({"url": registry.url}) as client:
        for topic, field in (("pay", "cents"), ("clicks", "x")):
            where = serialization.SerializationContext(topic, "value")
            value = avro.AvroDeserializer(client)(prefix(3) + b"\x0e", where)
            assert value == {"outer": {"inner": {field: 7}}}


async def test_advised_url_selects_the_default_context(registry):
    registry.register("Pay", record("Pay", cents="int"))
    registry.register(":.staging:pay-value", record("Pay", account="int"))
    data, where = prefix(1) + b"\x0e", SerializationContext("pay", "value")
    for suffix, value in (("", {"account": 7}), ("/contexts/:.:", {"cents": 7})):
        async with SchemaRegistry(registry.url + suffix) as client:
            await (deserializer := AvroDeserializer(client)).prepare([data], where)
            assert deserializer.deserialize(data, where) == value
        with SchemaRegistryClient({"url": registry.url + suffix}) as client:
            context = serialization.SerializationContext("pay", "value")
            assert avro.AvroDeserializer(client)(data, context) == value
    registry.wait_for("/contexts/:.: for the default context")


async def test_other_instance_does_not_answer_with_the_default_context_too_early(
    registry, shared_broker, tmp_path
):
    for number in range(5):
        registry.register(f"other{number}", record(f"Other{number}"))
    words = tmp_path / "second", "--topic", registry.topic
    with RunningRegistry(shared_broker.bootstrap, *words) as second:
        for number in range(5):
            schema_id = registry.register(f":.eu:s{number}", schema := record(f"R{number}"))
            assert second.get(f"/schemas/ids/{schema_id}?subject=s{number}") == schema


async def test_copied_record_with_a_used_id_is_kept_and_logged(registry, shared_broker):
    registry.register("s", record("Own"))
    key = {"keytype": "SCHEMA", "subject": "t", "version": 1, "magic": 1}
    async with Producer(shared_broker.bootstrap) as producer:
        value = json.dumps({"id": 1, **record("Copied")}).encode()
        await producer.send(registry.topic, value, key=json.dumps(key).encode())
    registry.wait_for("Schema id 1 has different schemas in context '.'.* --permanent")
    assert registry.get("/schemas/ids/1?subject=t") == record("Copied")
