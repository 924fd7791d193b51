"""`minikafka drill --results-topic` reads values that have a schema."""

import asyncio
import json
import sys

import pytest

from minikafka.cli.commands.drill.fields import TopicResults
from minikafka.cli.main import main
from minikafka.testing import Cluster
from minikafka.testing.inspection import Record
from minikafka_client import SchemaRegistryError
from minikafka_client.schema_registry import Schema, SchemaRegistry
from minikafka_client.schema_registry.wire_format import prefix

AVRO = {"type": "record", "name": "Invoice", "fields": [{"name": "id", "type": ["null", "long"]}]}
SCHEMAS = [
    ("AVRO", json.dumps(AVRO), b"\x02\x0e"),
    ("PROTOBUF", 'syntax = "proto3"; message Invoice { int64 id = 1; }', b"\x00\x08\x07"),
    ("JSON", '{"type": "object"}', b'{"id": 7}'),
]
INVOICER = f"""
import sys
from minikafka_client.blocking import Producer, run
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.avro import AvroSerializer

_, bootstrap, url = sys.argv
serializer = AvroSerializer(SchemaRegistry(url), {json.dumps(AVRO)!r})
producer = Producer(bootstrap, value_serializer=serializer)
def bill(order):
    producer.send("invoices", dict(id=int(order.value)))
run(bill, bootstrap, "orders", group="billing")
"""


@pytest.fixture(scope="module")
def registry_url():
    with Cluster() as kafka:
        yield kafka.start_registry()


def results(url, *values):
    records = [Record("invoices", 0, 0, 0, None, value, ()) for value in values]
    return [str(each) for each in TopicResults("invoices", "id").of(records, url)]


@pytest.mark.parametrize(("kind", "schema", "payload"), SCHEMAS, ids=[each[0] for each in SCHEMAS])
def test_each_format_is_decoded_beside_plain_json(registry_url, kind, schema, payload):
    async def register():
        async with SchemaRegistry(registry_url) as registry:
            return await registry.register(kind, Schema(schema, kind))

    value = prefix(asyncio.run(register())) + payload
    assert results(registry_url, value, b'{"id": 8}', None, value) == ["7", "8", "7"]


def test_an_unreadable_value_says_why_and_hides_no_other(registry_url):
    reason, number = results(registry_url, prefix(999) + b"\x0e", b'{"id": 8}')
    assert ("schema 999" in reason, number) == (True, "8")


def test_a_failing_registry_is_no_missing_result(registry_url):
    with pytest.raises(SchemaRegistryError):
        results(f"{registry_url}/wrong", prefix(1) + b"\x0e")


@pytest.mark.slow
@pytest.mark.skipif(sys.platform == "win32", reason="needs process groups")
def test_the_command_reads_results_with_the_drills_registry(capsys):
    words = "drill orders -g billing --record {n} --results-topic invoices --field id --only calm"
    service = [sys.executable, "-c", INVOICER, "{bootstrap}", "{registry}"]
    assert main([*words.split(), "--", *service]) == 0, capsys.readouterr().out
