"""A serializer refuses a schema whose rules must transform each record that is written."""

import pytest
from google.protobuf.wrappers_pb2 import StringValue
from harness.schemas.registry_stand_in import write

from minikafka_client import ConfigError, SchemaRegistryError
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.avro import AvroSerializer
from minikafka_client.schema_registry.json_schema import JsonSchemaSerializer
from minikafka_client.schema_registry.protobuf import ProtobufSerializer

RULE = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT"}
REFUSAL = r"t-value: schema 1 has rules that must encrypt or change each record \(hide\)"


@pytest.mark.parametrize(
    "options", [{}, {"auto_register_schemas": False}, {"use_latest_version": True}], ids=str
)
@pytest.mark.parametrize(
    ("kind", "schema", "value"),
    [
        (AvroSerializer, '"string"', "secret"),
        (JsonSchemaSerializer, {"type": "string"}, "secret"),
        (ProtobufSerializer, StringValue, StringValue(value="secret")),
    ],
)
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


async def test_a_failed_lookup_is_not_taken_for_a_schema_without_rules(server, registry):
    server.lookup_status = 400
    with pytest.raises(SchemaRegistryError):
        await write(AvroSerializer(registry, '"string"'), "secret")


async def test_a_subclass_that_omits_the_subject_still_refuses(server):
    class Wrapping(SchemaRegistry):
        async def get_schema(self, schema_id):
            return await super().get_schema(schema_id)

    server.add("t-value", '"string"')["ruleSet"] = {"domainRules": [RULE]}
    async with Wrapping(server.url) as registry:
        with pytest.raises(ConfigError, match=REFUSAL):
            await write(AvroSerializer(registry, '"string"'), "secret")
