"""Reads records whose schema ids exist in two contexts, with clients that name no context."""

import json

import pytest
from harness.schemas.registry_process import RunningRegistry
from harness.schemas.registry_requests import record

from minikafka.operations.schema_codecs import SchemaCodecs
from minikafka.operations.schema_codecs.documents import Document
from minikafka_client import Producer
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.avro import AvroDeserializer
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
async def test_one_cache_keeps_the_contexts_apart(registry, kind):
    """The commands and the console decode with `SchemaCodecs`."""
    for context, topic, field in ((":.eu:", "pay", "cents"), ("", "clicks", "x")):
        inner, outer = inner_and_outer(kind, field)
        assert registry.register(f"{context}inner", inner) == 1
        assert registry.register(f"{context}{topic}-value", outer) == 2
    assert registry.register(":.eu:shared-value", inner_and_outer(kind, "x", ":.:inner")[1]) == 3
    cases = [("pay", 2, "cents"), ("clicks", 2, "x"), ("shared", 3, "x")]
    async with SchemaRegistry(registry.url) as client:
        codecs, deserializer = SchemaCodecs(client), AvroDeserializer(client)
        for topic, schema_id, field in cases * 2:
            codec, value = await codecs.of_id(schema_id, f"{topic}-value"), {"inner": {field: 7}}
            encoded = codec.encode(Document(json.dumps(value)))
            payload = encoded.indexes + encoded.data
            assert json.loads(codec.decode(payload).text) == value
            if kind == "AVRO":
                data, where = prefix(schema_id) + payload, SerializationContext(topic, "value")
                await deserializer.prepare([data], where)
                assert deserializer.deserialize(data, where) == value
    registry.get("/schemas/ids/2?subject=pay-value")
    assert registry.output.read_text().count("different schemas in the contexts '.eu', '.'") == 1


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
