"""Tests schema lookups with contexts, lagging nodes, deleted versions and ids in headers."""

import asyncio
from typing import Any
from uuid import UUID

import pytest
from harness.schemas.registry_stand_in import StandIn, framed, read, standing_in, write

from minikafka_client import ConfigError, ConsumerRecord, DeserializationError, SchemaRegistryError
from minikafka_client.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistry,
    record_name_strategy,
)
from minikafka_client.schema_registry.avro import AvroDeserializer, AvroSerializer
from minikafka_client.serialization.records import RecordDeserializer
from minikafka_client.serializers import DeserializerByTopic, SerializationContext

INNER = SchemaReference("Inner", "inner", 1)


def record(name: str, **types: Any) -> dict[str, Any]:
    fields = [{"name": field, "type": kind} for field, kind in types.items()]
    return {"type": "record", "name": name, "fields": fields}


async def test_schema_id_is_resolved_in_the_topics_context(
    server: StandIn, registry: SchemaRegistry
) -> None:
    server.add("a-value", record("A", a="long"))
    server.add(":.linked:b-value", record("B", b="long"))
    server.add(":.other:b-value", record("C", c="long"))
    data, deserializer = b"\0\0\0\0\1\2", AvroDeserializer(registry)
    assert [await read(deserializer, data, topic) for topic in "aba"] == [
        {"a": 1},
        {"b": 1},
        {"a": 1},
    ]
    assert await read(deserializer, data, "a.dead") == {"a": 1}
    other = AvroDeserializer(registry, subject_name_strategy=lambda *_: ":.other:")
    assert await read(other, data, "b") == {"c": 1}
    by_record = AvroDeserializer(registry, subject_name_strategy=record_name_strategy)
    assert await read(by_record, data, "b") == {"a": 1}


async def test_references_are_resolved_in_the_referrers_context(
    server: StandIn, registry: SchemaRegistry
) -> None:
    for context, field in (("", "wrong"), (":.linked:", "right")):
        server.add(f"{context}leaf", record("Leaf", **{field: "long"}))
        leaf = SchemaReference("Leaf", "leaf", 1)
        server.add(f"{context}inner", record("Inner", leaf="Leaf"), references=[leaf])
    data = framed(server.add(":.linked:t-value", '"Inner"', references=[INNER]), b"\2")
    assert await read(AvroDeserializer(registry), data) == {"leaf": {"right": 1}}
    serializer = AvroSerializer(registry, use_latest_version=True)
    assert await write(serializer, {"leaf": {"right": 1}}) == data


async def test_soft_deleted_references_are_found_and_never_cached(
    server: StandIn, registry: SchemaRegistry
) -> None:
    server.add("inner", record("Inner", old="long"))["deleted"] = True
    first = server.add("t-value", record("Outer", x="Inner"), references=[INNER])
    assert await read(AvroDeserializer(registry), framed(first, b"\2")) == {"x": {"old": 1}}
    del server.versions[0]
    with pytest.raises(ValueError, match=r"is unknown.*subjects/inner/versions/1"):
        await read(AvroDeserializer(registry), framed(first, b"\2"))
    server.add("inner", record("Inner", new="long"))
    second = server.add("t-value", record("Outer", y="Inner"), references=[INNER])
    assert await read(AvroDeserializer(registry), framed(second, b"\2")) == {"y": {"new": 1}}


async def test_a_lagging_node_is_waited_for() -> None:
    async with standing_in(max_lag_ms=60_000) as (server, registry):
        data = framed(server.add("t-value", '"long"'), b"\2")
        server.lagging_reads = 2
        assert await read(AvroDeserializer(registry), data) == 1
        server.lagging_reads = 1
        assert (
            await write(AvroSerializer(registry, '"long"', auto_register_schemas=False), 1) == data
        )


async def test_not_found_is_retried_on_the_other_nodes(server: StandIn) -> None:
    async with standing_in() as (ahead, _):
        data = framed(ahead.add("t-value", '"long"'), b"\2")
        registry = SchemaRegistry([server.url, ahead.url], max_lag_ms=0)
        assert await read(AvroDeserializer(registry), data) == 1


async def test_unknown_id_is_retried_but_not_for_each_record(
    server: StandIn, registry: SchemaRegistry
) -> None:
    deserializer, context = AvroDeserializer(registry), SerializationContext("t", "value")
    with pytest.raises(ValueError, match="schema id 1 is unknown"):
        await read(deserializer, b"\0\0\0\0\1\2")
    assert await read(deserializer, framed(server.add("t-value", '"long"'), b"\2")) == 1
    for _ in range(500):
        await deserializer.prepare([b"\0\0\0\0\7"], context)
    assert len(server.requests) < 20


async def test_many_unknown_ids_do_not_each_cost_a_wait() -> None:
    async with standing_in(max_lag_ms=20) as (server, registry), asyncio.timeout(60):
        payloads = [number.to_bytes(5) for number in range(10)]
        await AvroDeserializer(registry).prepare(payloads, SerializationContext("t", "key"))
    assert [server.requests.count(f"/schemas/ids/{n}?subject=t-key") for n in range(3, 10)] == [
        1
    ] * 7


async def test_schema_ids_in_headers(server: StandIn, registry: SchemaRegistry) -> None:
    key, value = server.add("t-key", '"string"'), server.add("t-value", '"long"')
    guid = b"\1" + UUID(value["guid"]).bytes
    avro = AvroDeserializer(registry)
    deserializer = RecordDeserializer(avro, DeserializerByTopic({"t": avro}))

    async def consume(data: bytes, *heads: bytes | None) -> Any:
        headers = (
            ("__key_schema_id", framed(key, b"")),
            *(("__value_schema_id", h) for h in heads),
        )
        raw = ConsumerRecord("t", 0, 0, 0, b"\2k", data, headers)
        await deserializer.prepare("t", [raw])
        return deserializer.deserialize(raw)

    assert await consume(b"\2", b"stale", guid) == ("k", 1)
    assert await consume(guid + b"\2") == ("k", 1)
    assert await consume(framed(value, b"\2"), None) == ("k", 1)
    with pytest.raises(DeserializationError, match="no magic byte"):
        await consume(b"\0\0\0\2\2", b"\0\0")


async def test_unsupported_guid_fails_the_record_but_a_wrong_url_fails_the_lookup(
    server: StandIn, registry: SchemaRegistry
) -> None:
    server.knows_guids = False
    with pytest.raises(ValueError, match="is unknown"):
        await read(AvroDeserializer(registry), b"\1" * 20)
    with pytest.raises(SchemaRegistryError, match="HTTP 404"):
        await read(AvroDeserializer(SchemaRegistry(f"{server.url}wrong")), b"\1" * 20)


async def test_schema_of_another_format_is_rejected(
    server: StandIn, registry: SchemaRegistry
) -> None:
    data = framed(server.add("t-value", {"type": "string"}, "JSON"), b"\0")
    with pytest.raises(ValueError, match="written as JSON"):
        await read(AvroDeserializer(registry), data)
    with pytest.raises(ConfigError, match="is JSON, not AVRO"):
        await write(AvroSerializer(registry, use_latest_version=True), "")


async def test_unapplied_data_contract_rules_are_logged(
    server: StandIn, registry: SchemaRegistry, caplog: pytest.LogCaptureFixture
) -> None:
    server.add("t-value", '"string"')["ruleSet"] = {"domainRules": [{"name": "encryptPII"}]}
    await read(AvroDeserializer(registry), framed(server.versions[0], b"\0"))
    assert "t-value has data contract rules, which are not applied: ['encryptPII']" in caplog.text
    assert "fields are not decrypted" in caplog.text


async def test_a_registration_is_cached(server: StandIn, registry: SchemaRegistry) -> None:
    assert [await registry.register("s", Schema('"long"')) for _ in range(2)] == [1, 1]
    assert len(server.requests) == 1


@pytest.mark.parametrize("subject", ["", ".", ".."])
async def test_subject_that_would_address_the_whole_registry_is_refused(server, registry, subject):
    for arguments, methods in {
        (): "get_version list_versions get_compatibility get_compatibility_policy delete_subject",
        (Schema('"int"'),): "register lookup is_compatible incompatibilities",
        ("NONE",): "set_compatibility",
        ("STRICT",): "set_compatibility_policy",
        (1,): "delete_version",
    }.items():
        for method in methods.split():
            with pytest.raises(ConfigError, match="not a valid subject name"):
                await getattr(registry, method)(subject, *arguments)
    assert server.requests == []
