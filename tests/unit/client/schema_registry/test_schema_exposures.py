"""Causes the exposures of SECURITY.md that concern schemas, and applies their remedies."""

import asyncio
import cProfile
import json
import pstats
from typing import Annotated, Literal

import pydantic
import pytest
from confluent_kafka import schema_registry as confluent
from confluent_kafka.schema_registry import avro, rule_registry, serde
from confluent_kafka.serialization import MessageField, SerializationContext
from harness.promises import shows
from harness.schemas.registry_stand_in import framed, read, write

from minikafka_client import ConfigError, serializers
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.avro import AvroSerializer
from minikafka_client.schema_registry.json_schema import JsonSchemaDeserializer

USER = {
    "type": "record",
    "name": "User",
    "fields": [{"name": "email", "type": "string", "confluent:tags": ["PII"]}],
}
RULE = {
    "name": "hide",
    "kind": "TRANSFORM",
    "mode": "WRITEREAD",
    "type": "ENCRYPT",
    "tags": ["PII"],
}


class Masking(serde.FieldRuleExecutor):
    """Takes the place of Confluent's encryption, which needs Tink and a key service."""

    def type(self):
        return "ENCRYPT"

    def new_transform(self, ctx):
        return lambda rule, field, value: "masked"


@shows(
    "Fields that a schema wants encrypted",
    "With `allow_unknown_rules=True`, the SDK's serializers write the field unencrypted if the "
    "registry denies their lookup of the rules,",
    "Allow your producers to read their subjects instead.",
    "Write to such topics with Confluent's serializers and `use.latest.version`.",
)
@pytest.mark.parametrize("status", [401, 403])
async def test_only_confluents_serializer_runs_the_rules(server, registry, status):
    server.add("t-value", USER)["ruleSet"] = {"domainRules": [RULE]}
    user = {"email": "jo@example.org"}

    def write_with_confluent():
        rules = rule_registry.RuleRegistry()
        rules.register_executor(Masking())
        options = {"auto.register.schemas": False, "use.latest.version": True}
        with confluent.SchemaRegistryClient({"url": server.url}) as client:
            serializer = avro.AvroSerializer(client, conf=options, rule_registry=rules)
            return serializer(dict(user), SerializationContext("t", MessageField.VALUE))

    assert (await asyncio.to_thread(write_with_confluent)).endswith(b"masked")
    server.lookup_status = server.latest_status = status
    serializer = AvroSerializer(registry, USER, allow_unknown_rules=True)
    assert b"jo@example.org" in await write(serializer, user)
    server.lookup_status = server.latest_status = 0
    with pytest.raises(ConfigError, match="write with Confluent's serializers"):
        await write(serializer, user)


@shows(
    "Fields that a schema wants encrypted",
    "A running producer needs up to a minute to notice a new rule,",
    "Stop them before you add the rule.",
)
async def test_a_running_producer_misses_a_new_rule_at_first(server, registry):
    serializer = AvroSerializer(registry, '"string"')
    running = await serializer.bind(serializers.SerializationContext("t", "value"))
    server.add("t-value", USER)["ruleSet"] = {"domainRules": [RULE]}
    assert running("jo@example.org").endswith(b"jo@example.org")
    async with SchemaRegistry(server.url) as restarted:
        with pytest.raises(ConfigError, match="write with Confluent's serializers"):
            await write(AvroSerializer(restarted, '"string"'), "jo@example.org")


class Sum(pydantic.BaseModel):
    inner: Term | None
    kind: Literal["sum"]


class Product(pydantic.BaseModel):
    inner: Term | None
    kind: Literal["product"]


Term = Annotated[Sum | Product, pydantic.Field(discriminator="kind")]
TERM = pydantic.TypeAdapter(Term)


async def calls_to_read(deserializer, record):
    await read(deserializer, record)  # This fetches the schema.
    with cProfile.Profile() as profile:
        deserializer.deserialize(record, serializers.SerializationContext("t", "value"))
    return pstats.Stats(profile).total_calls


async def test_work_of_validation_is_linear_in_the_depth(server, registry):
    version = server.add("t-value", TERM.json_schema(), "JSON")

    def nested(depth, kind="product"):
        term = None
        for _ in range(depth):
            term = {"inner": term, "kind": kind}
        return framed(version, json.dumps(term).encode())

    validating = JsonSchemaDeserializer(registry)
    shallow, deep = [await calls_to_read(validating, nested(depth)) for depth in (8, 16)]
    assert deep < 3 * shallow
    with pytest.raises(ValueError, match="other"):
        await read(validating, nested(30, "other"))


async def test_the_other_branches_of_a_union_end_at_their_first_error(server, registry):
    lines = {"items": {"type": "integer"}}
    events = {f"e{n}": {"properties": {"kind": {"const": n}, "lines": lines}} for n in range(20)}
    union = [{"$ref": f"#/$defs/{name}"} for name in events]
    payload = json.dumps({"kind": 0, "lines": [*range(1000)]}).encode()

    async def calls(branches):
        version = server.add("t-value", {"oneOf": branches, "$defs": events}, "JSON")
        return await calls_to_read(JsonSchemaDeserializer(registry), framed(version, payload))

    assert await calls(union) < 2 * await calls(union[:1])


@pytest.mark.parametrize(
    ("items", "is_unique"),
    [
        ([1, True, "1", [1], "True", None, "None", {}, [], 0, False], True),
        ([{"id": number} for number in range(20_000)], True),
        ([1, 1.0], False),
        ([{"a": [1], "b": 2}, 3, {"b": 2.0, "a": [1]}], False),
    ],
)
async def test_unique_items_are_compared_as_json_values(server, registry, items, is_unique):
    record = framed(
        server.add("t-value", {"uniqueItems": True}, "JSON"), json.dumps(items).encode()
    )
    if is_unique:
        assert await read(JsonSchemaDeserializer(registry), record) == items
    else:
        with pytest.raises(ValueError, match="non-unique"):
            await read(JsonSchemaDeserializer(registry), record)


async def test_remembering_references_costs_no_depth(server, registry):
    schema = {"properties": {"next": {"anyOf": [{"$ref": "#"}, {"type": "null"}]}}}
    version = server.add("t-value", schema, "JSON")
    deserializer = JsonSchemaDeserializer(registry)
    await read(deserializer, framed(version, b"{}"))  # This fetches the schema.
    record = framed(version, b'{"next":' * 150 + b"null" + b"}" * 150)
    context = serializers.SerializationContext("t", "value")
    # A thread has none of pytest's frames on its stack.
    assert await asyncio.to_thread(deserializer.deserialize, record, context)
