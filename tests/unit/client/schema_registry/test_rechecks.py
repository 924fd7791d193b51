"""A running serializer follows the deletion of its schema, and the encryption of its subject."""

import weakref

import pytest
from google.protobuf.wrappers_pb2 import StringValue
from harness.schemas.registry_stand_in import standing_in
from harness.waiting import eventually

from minikafka_client import ConfigError
from minikafka_client.schema_registry import Schema, SchemaRegistry, rechecks
from minikafka_client.schema_registry.avro import AvroSerializer
from minikafka_client.schema_registry.json_schema import JsonSchemaSerializer
from minikafka_client.schema_registry.protobuf import ProtobufSerializer
from minikafka_client.serializers import SerializationContext

CONTEXT = SerializationContext("t", "value")
RULE = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT"}
LOOKUP = "/schemas/ids/1?subject=t-value"
FORMATS = [
    (AvroSerializer, '"string"', "secret"),
    (JsonSchemaSerializer, {"type": "string"}, "secret"),
    (ProtobufSerializer, StringValue, StringValue(value="secret")),
]


@pytest.fixture(autouse=True)
def short_interval(monkeypatch):
    monkeypatch.setattr(rechecks, "_INTERVAL_S", 0.01)


def refusal(serialize, value="secret"):
    try:
        serialize(value)
    except ConfigError as error:
        return str(error)
    return ""


async def checked(server):
    """Wait until a whole check has run. Each check starts with a lookup of the id."""
    server.requests.clear()
    await eventually(lambda: server.requests.count(LOOKUP) >= 2)


@pytest.mark.parametrize(("kind", "schema", "value"), FORMATS)
async def test_a_new_rule_stops_writing_until_it_is_removed(server, registry, kind, schema, value):
    serialize = await kind(registry, schema).bind(CONTEXT)
    encrypted = server.add("t-value", '"long"')
    encrypted["ruleSet"] = {"domainRules": [RULE]}
    await eventually(lambda: "must encrypt" in refusal(serialize, value))
    encrypted["deleted"] = True
    await eventually(lambda: not refusal(serialize, value))


async def test_a_hard_delete_stops_writing_until_the_schema_is_imported(server, registry):
    serialize = await AvroSerializer(registry, '"string"').bind(CONTEXT)
    version = server.versions.pop()
    await eventually(lambda: "no longer has schema 1 of t-value" in refusal(serialize))
    assert not server.versions, "the serializer must not register the schema again"
    server.versions.append(version)
    await eventually(lambda: not refusal(serialize))


async def test_a_soft_delete_and_other_rules_allow_writing(server, registry, caplog):
    serialize = await AvroSerializer(registry, '"string"').bind(CONTEXT)
    server.versions[0]["deleted"] = True
    await checked(server)
    assert not refusal(serialize)
    server.add("t-value", '"long"')["ruleSet"] = {"domainRules": [RULE | {"type": "CEL"}]}
    await checked(server)
    assert not refusal(serialize)
    assert "data contract rules" not in caplog.text


@pytest.mark.parametrize("status", [400, 403, 404])
@pytest.mark.parametrize("lookup", ["lookup_status", "latest_status"])
@pytest.mark.parametrize("rules", [[], [RULE]], ids=["allowed", "refused"])
async def test_a_failed_check_keeps_the_last_answer(server, registry, rules, lookup, status):
    serialize = await AvroSerializer(registry, '"string"').bind(CONTEXT)
    server.versions[0]["ruleSet"] = {"domainRules": rules}
    await checked(server)
    setattr(server, lookup, status)
    await checked(server)
    assert bool(refusal(serialize)) == bool(rules)


async def test_a_lagging_node_is_not_taken_for_a_deletion():
    async with standing_in(max_lag_ms=60_000) as (server, registry):
        serialize = await AvroSerializer(registry, '"string"').bind(CONTEXT)
        server.lagging_reads = 3
        await eventually(lambda: refusal(serialize) or not server.lagging_reads)
        assert not refusal(serialize)


async def test_a_schema_from_another_source_is_not_checked(server, registry):
    class Local(SchemaRegistry):
        async def register(self, subject, schema, *, normalize=False):
            return 99

        async def get_schema(self, schema_id):
            return Schema('"string"')

    async with Local(server.url, max_lag_ms=0) as local:
        serialize = await AvroSerializer(local, '"string"').bind(CONTEXT)
        other = await AvroSerializer(registry, '"string"').bind(CONTEXT)
        await checked(server)
        assert not refusal(serialize)
        assert not refusal(other)


async def test_the_checks_do_not_keep_a_dropped_permit_alive(server, registry):
    async def ask():
        asked.append(True)
        return ""

    asked, permit = [], rechecks.WritePermit()
    permit.keep_checking(registry._lifetime, ask)
    await eventually(lambda: len(asked) >= 2)
    reference = weakref.ref(permit)
    del permit
    await eventually(lambda: reference() is None)
