"""A serializer refuses a schema whose rules must transform each record that is written."""

import pytest
from google.protobuf.wrappers_pb2 import StringValue
from harness.schemas.registry_stand_in import framed, read, write

from minikafka_client import ConfigError, SchemaRegistryError
from minikafka_client.schema_registry import RegisteredSchema, Schema, SchemaRegistry, client
from minikafka_client.schema_registry.avro import AvroDeserializer, AvroSerializer
from minikafka_client.schema_registry.json_schema import JsonSchemaSerializer
from minikafka_client.schema_registry.protobuf import ProtobufSerializer

RULE = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT"}
REFUSAL = r"t-value: .* has rules that must encrypt or change each record \(hide\)"
OPTIONS = [{}, {"auto_register_schemas": False}, {"use_latest_version": True}]
FORMATS = [
    (AvroSerializer, '"string"', "secret"),
    (JsonSchemaSerializer, {"type": "string"}, "secret"),
    (ProtobufSerializer, StringValue, StringValue(value="secret")),
]


@pytest.mark.parametrize("options", OPTIONS, ids=str)
@pytest.mark.parametrize(("kind", "schema", "value"), FORMATS)
async def test_each_serializer_refuses(server, registry, kind, schema, value, options):
    await write(kind(registry, schema), value)
    server.versions[0]["ruleSet"] = {"domainRules": [RULE]}
    async with SchemaRegistry(server.url) as another:
        with pytest.raises(ConfigError, match=REFUSAL):
            await write(kind(another, schema, **options), value)


@pytest.mark.parametrize(
    "rules",
    [
        {"domainRules": [RULE | {"mode": "WRITE"}]},
        {"domainRules": [{"name": "hide"}]},
        {"encodingRules": [RULE | {"type": "ENCRYPT_PAYLOAD"}]},
    ],
)
async def test_a_transform_is_refused_even_without_validation(server, registry, rules):
    server.add("t-value", '"string"')["ruleSet"] = rules
    with pytest.raises(ConfigError, match=REFUSAL):
        await write(AvroSerializer(registry, '"string"', validate=False), "secret")


@pytest.mark.parametrize(
    "rules",
    [
        {"domainRules": [RULE | {"disabled": True}]},
        {"domainRules": [RULE | {"mode": "READ"}]},
        {"domainRules": [RULE | {"kind": "CONDITION"}]},
        {"migrationRules": [RULE | {"mode": "UPGRADE"}]},
    ],
)
async def test_other_rules_allow_writing(server, registry, rules):
    server.add("t-value", '"string"')["ruleSet"] = rules
    assert (await write(AvroSerializer(registry, '"string"'), "text")).endswith(b"text")


@pytest.mark.parametrize("lookup", ["lookup_status", "latest_status"])
async def test_a_failed_lookup_is_not_taken_for_a_schema_without_rules(server, registry, lookup):
    setattr(server, lookup, 400)
    with pytest.raises(SchemaRegistryError):
        await write(AvroSerializer(registry, '"string"', allow_unknown_rules=True), "secret")


@pytest.mark.parametrize(
    "rules",
    [{"domainRules": [RULE]}, {"encodingRules": [RULE | {"type": "ENCRYPT_PAYLOAD"}]}],
    ids=["fields", "payload"],
)
@pytest.mark.parametrize(("kind", "schema", "value"), FORMATS)
async def test_nothing_is_registered_over_encryption(server, registry, kind, schema, value, rules):
    server.add("t-value", '"long"')["ruleSet"] = rules
    with pytest.raises(ConfigError, match=REFUSAL):
        await write(kind(registry, schema, allow_unknown_rules=True), value)
    assert len(server.versions) == 1


@pytest.mark.parametrize("registers", [False, True])
@pytest.mark.parametrize(
    ("change", "is_refused"),
    [({}, True), ({"disabled": True}, False), ({"mode": "READ"}, False), ({"type": "CEL"}, False)],
    ids=str,
)
async def test_only_encryption_stops_older_versions(
    server, registry, change, is_refused, registers
):
    older = server.add("t-value", '"string"')
    server.add("t-value", ["string"])["ruleSet"] = {"domainRules": [RULE | change]}
    serializer = AvroSerializer(registry, '"string"', auto_register_schemas=registers)
    if is_refused:
        with pytest.raises(ConfigError, match="latest version has rules"):
            await write(serializer, "text")
    else:
        assert await write(serializer, "text") == framed(older, b"\x08text")


@pytest.mark.parametrize("option", [False, None, "false"])
@pytest.mark.parametrize("status", [401, 403])
@pytest.mark.parametrize("lookup", ["lookup_status", "latest_status"])
async def test_a_denied_lookup_needs_permission_or_a_waiver(
    server, registry, lookup, status, option
):
    setattr(server, lookup, status)
    serializer = AvroSerializer(registry, '"string"', allow_unknown_rules=option)
    advice = "allow this client to read that subject, or pass allow_unknown_rules=True"
    with pytest.raises(SchemaRegistryError, match=advice) as raised:
        await write(serializer, "text")
    assert (raised.value.status, raised.value.retriable) == (status, False)
    assert await write(AvroSerializer(registry, '"string"', allow_unknown_rules=True), "text")
    setattr(server, lookup, 0)
    assert await write(serializer, "text")


@pytest.mark.parametrize("rule", [RULE, RULE | {"type": "CEL_FIELD"}], ids=["encrypts", "changes"])
@pytest.mark.parametrize("options", OPTIONS, ids=str)
async def test_the_waiver_spares_no_rule_that_a_version_has_shown(server, registry, options, rule):
    server.add("t-value", '"string"')["ruleSet"] = {"domainRules": [rule]}
    server.lookup_status = 403
    if "auto_register_schemas" in options:  # The search for the schema shows the rule too.
        server.latest_status = 403
    serializer = AvroSerializer(registry, '"string"', allow_unknown_rules=True, **options)
    with pytest.raises(ConfigError, match=REFUSAL):
        await write(serializer, "secret")


async def test_the_waiver_spares_no_rule_whose_answer_has_expired(server, registry, monkeypatch):
    monkeypatch.setattr(client, "_SUBJECTS_CACHED_S", 0)
    server.add("t-value", '"long"')["ruleSet"] = {"domainRules": [RULE]}
    serializer = AvroSerializer(registry, '"string"', allow_unknown_rules=True)
    for server.latest_status in (0, 403):
        with pytest.raises(ConfigError, match=REFUSAL):
            await write(serializer, "secret")
    server.latest_status = 0
    server.versions[0]["deleted"] = True
    assert await write(serializer, "text")


async def test_the_latest_rules_are_cached_but_not_a_missing_subject(server, registry):
    for _ in range(4):
        await write(AvroSerializer(registry, '"string"'), "text")
    assert server.requests.count("/subjects/t-value/versions/latest") == 2


async def test_reading_does_not_ask_for_the_latest_version(server, registry):
    data = framed(server.add("t-value", '"string"'), b"\x08text")
    server.latest_status = 403
    assert await read(AvroDeserializer(registry), data) == "text"


async def test_a_subclass_can_serve_the_latest_version_from_another_source(server):
    class Local(SchemaRegistry):
        async def get_version(self, subject, version="latest"):
            return RegisteredSchema(subject, 1, 1, Schema('"string"'))

    server.latest_status = 403
    async with Local(server.url) as registry:
        assert await write(AvroSerializer(registry, '"string"'), "text")


async def test_a_subclass_that_omits_the_subject_still_refuses(server):
    class Wrapping(SchemaRegistry):
        async def get_schema(self, schema_id):
            return await super().get_schema(schema_id)

    server.add("t-value", '"string"')["ruleSet"] = {"domainRules": [RULE]}
    async with Wrapping(server.url) as registry:
        with pytest.raises(ConfigError, match=REFUSAL):
            await write(AvroSerializer(registry, '"string"'), "secret")
