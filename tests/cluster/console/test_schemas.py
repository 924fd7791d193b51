"""Tests the console's routes for schemas, with the built-in registry."""

import asyncio
import json
from collections.abc import Iterator
from functools import partial

import pytest
from harness.schemas.registry_requests import HttpRegistry
from harness.tools.console import ConsoleClient, Refused
from long_runs.console.samples import CURRENCY, ID, dead_letter_headers, invoice_schema

from minikafka.console import open_console
from minikafka.testing import Cluster
from minikafka_client.schema_registry import Schema, SchemaRegistry

SUBJECT = "a/b ü#<i>"
PROTOBUF = 'syntax = "proto3";\nmessage Line { int32 count = 1; }\n'
JSON_SCHEMA = '{"type": "object", "properties": {"id": {"type": "integer"}}}'


async def register(url: str) -> None:
    async with SchemaRegistry(url) as registry:
        for fields in ((ID,), (ID, CURRENCY | {"name": "deleted"}), (ID, CURRENCY)):
            await registry.register(SUBJECT, Schema(invoice_schema(*fields)))
        await registry.delete_version(SUBJECT, 2)
        await registry.register("avro-value", Schema(invoice_schema(ID)))
        await registry.register("protobuf-value", Schema(PROTOBUF, "PROTOBUF"))
        await registry.register("json-value", Schema(JSON_SCHEMA, "JSON"))


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(1, registry=True, config={"broker.session.timeout.ms": 60_000}) as cluster:
        asyncio.run(register(cluster.start_registry()))
        yield cluster


@pytest.fixture(scope="module")
def console(cluster: Cluster) -> Iterator[ConsoleClient]:
    with open_console(cluster) as running:
        yield ConsoleClient(running.url)


def test_subject_with_any_name_is_compared_across_a_deleted_version(console):
    listed = console.until(lambda view: view["rows"][0]["latest"], "schemas", sort="-version")
    latest = {"version": 3, "schemaId": 3, "type": "AVRO", "compatibility": "BACKWARD"}
    assert listed["rows"][0] == {"subject": SUBJECT, "latest": latest}
    view = console.get("schema", name=SUBJECT)
    assert (view["versions"], view["against"]) == ([1, 3], 1)
    assert ["added", '      "name": "currency",'] in view["changes"]
    with pytest.raises(Refused, match="The registry has no such version of") as refusal:
        console.get("schema", name=SUBJECT, version=2)
    assert refusal.value.status == 404
    with pytest.raises(Refused, match="The registry has no subject gone"):
        console.get("schema", name="gone")


def test_a_cut_list_of_versions_or_reasons_says_so(console, monkeypatch):
    monkeypatch.setattr("minikafka.console.views.schemas._VERSIONS_SHOWN", 1)
    monkeypatch.setattr("minikafka.console.views.schemas._REASONS_SHOWN", 0)
    view = console.get("schema", name=SUBJECT, against=3)
    assert (view["versions"], view["versionCount"]) == ([3], 2)
    text = PROTOBUF.replace("int32", "string")
    (note,) = console.post("schema/check", name="protobuf-value", text=text)["reasons"]
    assert note.endswith(" more.")


def test_check_gives_reasons_and_registers_nothing(console):
    check = partial(console.post, "schema/check", name="protobuf-value")
    assert check(text=PROTOBUF.replace("}", "string note = 2; }")) == {"reasons": []}
    assert check(text=PROTOBUF.replace("int32", "string"))["reasons"]
    with pytest.raises(Refused, match="line 1, column 2"):
        check(name=SUBJECT, text="{")
    assert console.get("schema", name="protobuf-value")["versions"] == [1]


@pytest.mark.parametrize(("name", "field"), [("avro", "id"), ("protobuf", "count"), ("json", "id")])
def test_record_is_written_through_the_registry_and_found_by_a_field(console, name, field):
    console.post("topic/create", name=name, partitions=1)
    console.until(bool, "topic", name=name)
    write = partial(console.post, "record/write", name=name, keyAs="null")
    write(value=f'{{"{field}": 5}}', valueAs="registry")
    with pytest.raises(Refused, match="have a schema"):
        write(value="plain")
    with pytest.raises(Refused, match="does not match schema"):
        write(value=f'{{"{field}": "five"}}', valueAs="registry")
    assert len(console.everything(name, filter=f"{field} = 5")) == 1


def test_older_version_passes_the_check_and_another_format_does_not(cluster, console):
    async def add(text: str) -> int:
        async with SchemaRegistry(cluster.start_registry()) as registry:
            return await registry.register("evolved-value", Schema(text, "PROTOBUF"))

    old = asyncio.run(add(PROTOBUF))
    asyncio.run(add(PROTOBUF.replace("}", "string note = 2; }")))
    console.post("topic/create", name="evolved", partitions=1)
    console.until(bool, "topic", name="evolved")
    form = {"name": "evolved", "keyAs": "null", "valueAs": "registry"}
    with pytest.raises(Refused, match="is not in that subject"):
        console.post("record/write", **form, value='{"id": 5}', valueSchema="avro-value")
    written = console.post("record/write", **form, value='{"count": 5}', valueSchema=str(old))
    assert written == {"partition": 0, "offset": "0"}


def test_explosive_schemas_do_not_freeze_the_console(cluster, console):
    kind = "null"
    for level in range(30):
        fields = [
            {"name": "a", "type": kind},
            {"name": "b", "type": f"T{level - 1}" if level else kind},
        ]
        kind = {"type": "record", "name": f"T{level}", "fields": fields}
    words = {"propertyNames": {"pattern": r"^(\w+\s?)*$"}}

    async def add(subject: str, schema: Schema) -> None:
        async with SchemaRegistry(cluster.start_registry()) as registry:
            await registry.register(subject, schema)

    for name, schema, reason in (
        ("wide", Schema(json.dumps(kind)), "expands to more than"),
        ("words", Schema(json.dumps(words), "JSON"), "does not match"),
    ):
        asyncio.run(add(f"{name}-value", schema))
        console.post("topic/create", name=name, partitions=1)
        console.until(bool, "topic", name=name)
        value = json.dumps({"a" * 60 + "!": 1})
        with pytest.raises(Refused, match=reason):
            console.post("record/write", name=name, keyAs="null", value=value, valueAs="registry")


def test_dead_letter_is_not_sent_to_the_topic_of_the_registry(console):
    console.post("topic/create", name="dead", partitions=1)
    console.until(bool, "topic", name="dead")
    headers = [{"name": k, "value": v.decode()} for k, v in dead_letter_headers("_schemas", 0, "E")]
    console.post("record/write", name="dead", key="k", value="v", headers=headers)
    with pytest.raises(Refused, match="does not write to _schemas"):
        console.post("dead-letters/resend", name="dead", places="0:0")


def test_schema_that_must_encrypt_is_refused(cluster, console):
    rule = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT"}
    body = {"schema": invoice_schema(ID), "ruleSet": {"domainRules": [rule]}}
    HttpRegistry(cluster.start_registry()).register("cards-value", body)
    console.post("topic/create", name="cards", partitions=1)
    console.until(bool, "topic", name="cards")
    with pytest.raises(Refused, match=r"cannot be written, .* write with Confluent's serializers"):
        console.post(
            "record/write", name="cards", keyAs="null", value='{"id": 5}', valueAs="registry"
        )
    assert console.everything("cards") == []


def test_version_from_before_encryption_is_refused(cluster, console):
    rule = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT"}
    registry, body = HttpRegistry(cluster.start_registry()), {"schema": invoice_schema(ID)}
    older = registry.register("pins-value", body)
    registry.register("pins-value", body | {"ruleSet": {"domainRules": [rule]}})
    console.post("topic/create", name="pins", partitions=1)
    console.until(bool, "topic", name="pins")
    value = {"value": '{"id": 5}', "valueAs": "registry", "valueSchema": str(older)}
    with pytest.raises(Refused, match="latest version has rules that must encrypt"):
        console.post("record/write", name="pins", keyAs="null", skipSchemaCheck=True, **value)
    assert console.everything("pins") == []


def test_dead_letter_returns_to_a_compacted_topic_only_if_that_is_allowed(cluster, console):
    cluster.create_topic("state", config={"cleanup.policy": "compact"})
    cluster.create_topic("state.dead", partitions=1)
    console.until(bool, "topic", name="state.dead")
    headers = [{"name": k, "value": v.decode()} for k, v in dead_letter_headers("state", 0, "E")]
    console.post("record/write", name="state.dead", key="k", value="v", headers=headers)
    letter = {"name": "state.dead", "places": "0:0"}
    for to in "", "state":
        plan = console.post("dead-letters/plan", **letter, to=to)
        assert "state is compacted" in plan["compactionWarning"]
        with pytest.raises(Refused, match="state is compacted"):
            console.post("dead-letters/resend", **letter, to=to)
    console.post("dead-letters/resend", **letter, allowCompacted=True)
    assert len(console.everything("state")) == 1
