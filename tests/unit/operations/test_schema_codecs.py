"""Tests the conversions between JSON text and the data of a schema registry's formats."""

import json
from datetime import UTC, date, datetime, time
from decimal import Decimal
from io import BytesIO
from uuid import UUID

import fastavro
import pytest
from harness.protobuf_schemas import add_shop_schema
from harness.registry_stand_in import standing_in

from minikafka.operations.schema_codecs import Codec, SchemaCodecs
from minikafka.operations.schema_codecs.avro import AvroFormat
from minikafka_client.schema_registry import Schema
from minikafka_client.schema_registry.schemas import ResolvedSchema


def record(name: str, /, **fields: object) -> dict:
    listed = [{"name": field, "type": kind} for field, kind in fields.items()]
    return {"type": "record", "name": name, "fields": listed}


def logical(kind: str, name: str, **more: int) -> dict:
    return {"type": kind, "logicalType": name, **more}


def avro(kind: object) -> Codec:
    schema = Schema(json.dumps(record("R", f=kind)))
    return Codec(1, "AVRO", AvroFormat(ResolvedSchema(schema, {})))


MONEY = logical("bytes", "decimal", precision=30, scale=2)
INSTANT = logical("long", "timestamp-micros")
EVENTS = [record("Paid", id="int"), record("Refunded", id="int")]
STRINGS = {"type": "map", "values": "string"}


@pytest.mark.parametrize(
    ("kind", "value", "shown"),
    [
        ("long", 2**63 - 1, 2**63 - 1),
        ("float", 0.1, 0.1),
        ("float", 1000.00006, 1000.00006),
        ("double", float("-inf"), "-Infinity"),
        ("bytes", b"text", "text"),
        ("bytes", b"\x00\xff", {"base64": "AP8="}),
        (MONEY, Decimal("12345678901234567890.10"), "12345678901234567890.10"),
        (["null", MONEY], Decimal("-0.05"), "-0.05"),
        (INSTANT, datetime(2026, 1, 2, 3, 4, 5, 6, UTC), "2026-01-02 03:04:05.000006+00:00"),
        (INSTANT, 2**63 - 1, 2**63 - 1),
        (logical("long", "local-timestamp-millis"), 1000, "1970-01-01 00:00:01"),
        (logical("int", "date"), date(2026, 1, 2), "2026-01-02"),
        (logical("int", "time-millis"), time(3, 4), "03:04:00"),
        (logical("string", "uuid"), UUID(int=1), str(UUID(int=1))),
        (["null", "string"], None, None),
        (["null", "int", "long"], None, None),
        (["null", "int", "long"], ("int", 5), 5),
        (["null", "int", "long"], ("long", 5), {"long": 5}),
        (["string", "bytes"], ("bytes", b"a"), {"bytes": "a"}),
        (EVENTS, ("Paid", {"id": 1}), {"id": 1}),
        (EVENTS, ("Refunded", {"id": 1}), {"Refunded": {"id": 1}}),
        (["string", STRINGS], ("map", {"string": "a"}), {"map": {"string": "a"}}),
        (["null", STRINGS], {"map": "a"}, {"map": "a"}),
        (["null", "R"], {"f": {"f": None}}, {"f": {"f": None}}),
    ],
)
def test_avro_value_is_readable_and_is_written_back_unchanged(kind, value, shown):
    fastavro.schemaless_writer(buffer := BytesIO(), record("R", f=kind), {"f": value})
    codec = avro(kind)
    text = codec.to_json(buffer.getvalue())
    assert json.loads(text) == {"f": shown}
    assert codec.from_json(text) == buffer.getvalue()
    codec.from_json(codec.example())


def test_avro_accepts_its_standard_json_encoding_and_decimals_as_numbers():
    assert avro(["null", "string"]).from_json('{"f": {"string": "a"}}') == b"\x02\x02a"
    codec = avro(MONEY)
    payload = codec.from_json('{"f": 12345678901234567890.1}')
    assert codec.to_json(payload) == '{"f": "12345678901234567890.10"}'


@pytest.mark.parametrize(
    ("kind", "text", "reason"),
    [
        ("long", '{"f": 1.5}', "R.f: expected long"),
        ("int", '{"f": 2147483648}', "out of the range"),
        (["null", "int"], '{"g": 1}', "R has no field g"),
        ("int", "{}", "no default for f"),
        ("int", '{"f": 1,\n}', "not valid JSON at line"),
        (MONEY, '{"f": 0.001}', "does not fit a decimal"),
        (INSTANT, '{"f": "2026-01-02 03:04"}', "no time zone"),
        pytest.param("int", "[" * 200_000, "JSON", id="deep"),
    ],
)
def test_avro_rejects_text_that_it_cannot_store_exactly(kind, text, reason):
    with pytest.raises(ValueError, match=reason):
        avro(kind).from_json(text)


async def test_protobuf_uses_names_imports_and_the_chosen_message():
    async with standing_in() as (registry, client):
        add_shop_schema(registry, "t-value")
        codec = await SchemaCodecs(client).of_subject("t-value")
    assert codec.messages == ["shop.Ping", "shop.Order", "shop.Order.Line"]
    text = '{"unit_price": {"cents": 9007199254740993}, "at": "1970-01-01T00:00:01Z"}'
    payload = codec.from_json(text, "shop.Order.Line")
    assert payload.hex() == "040200" + "0a09088180808080808010" + "1a020801"
    assert codec.message_of(payload) == "shop.Order.Line"
    assert json.loads(codec.to_json(payload)) == {
        "unit_price": {"cents": "9007199254740993"},
        "state": "NEW",
        "at": "1970-01-01T00:00:01Z",
    }
    with pytest.raises(ValueError, match='no field named "unit_price"'):
        codec.from_json(text)


async def test_protobuf_without_descriptors_is_read_by_number_and_is_not_written():
    async with standing_in() as (registry, client):
        registry.add("t-value", "message A { int32 a = 1; }", "PROTOBUF")
        codec = await SchemaCodecs(client).of_subject("t-value")
    assert codec.to_json(b"\0\x08\x07") == '{"1": 7}'
    with pytest.raises(ValueError, match="does not return descriptors"):
        codec.from_json('{"a": 7}')


async def test_json_schema_validates_and_keeps_every_digit():
    schema = {"properties": {"n": {"type": "number"}}, "required": ["n"]}
    async with standing_in() as (registry, client):
        registry.add("t-value", schema, "JSON")
        codec = await SchemaCodecs(client).of_subject("t-value")
    assert codec.from_json('{ "n": 0.10000000000000000001 }') == b'{"n":0.10000000000000000001}'
    assert codec.from_json(codec.example()) == b'{"n":0}'
    with pytest.raises(ValueError, match=r"\$\.n: 'x' is not of type 'number'"):
        codec.from_json('{"n": "x"}')


def test_nested_unions_of_similar_records_do_not_take_exponential_time() -> None:
    wider = record("Wider", f=["null", "Wider", "R"])
    wider["fields"].append({"name": "more", "type": "int", "default": 0})
    codec = avro(["null", wider, "R"])
    payload, text = b"\4" * 60 + b"\0", '{"f": ' * 61 + "null" + "}" * 61
    assert codec.to_json(payload) == text
    assert codec.from_json(text) == payload
    with pytest.raises(ValueError, match=r"^R\.f: Wider\.f: "):
        codec.from_json(text.replace("null", "1"))
