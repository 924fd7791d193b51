"""Tests the conversions between JSON text and the data of a schema registry's formats."""

import json
import warnings
from datetime import UTC, date, datetime, time
from decimal import Decimal
from io import BytesIO, StringIO
from uuid import UUID

import fastavro
import pytest
from google.protobuf import text_format
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from google.protobuf.struct_pb2 import ListValue
from harness.schemas.protobuf_schemas import add_shop_schema
from harness.schemas.registry_stand_in import standing_in

from minikafka.operations.schema_codecs import Codec, SchemaCodecs
from minikafka.operations.schema_codecs.avro import AvroFormat
from minikafka.operations.schema_codecs.documents import Document
from minikafka.operations.schema_codecs.protobuf import LocalProtobufFormat
from minikafka.operations.schema_codecs.protobuf_repair import repaired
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


def encode(codec: Codec, text: str, message: str | None = None) -> bytes:
    encoded = codec.encode(Document(text, message=message))
    return encoded.indexes + encoded.data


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
        (logical("int", "date"), 2**31 - 1, 2**31 - 1),
        (logical("int", "time-millis"), 86_400_000, 86_400_000),
        (logical("long", "time-micros"), -1, -1),
        (
            logical("fixed", "duration", size=12) | {"name": "D"},
            bytes(4) + b"\xff" * 8,
            {"base64": "AAAAAP//////////"},
        ),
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
    text = codec.decode(buffer.getvalue()).text
    assert json.loads(text) == {"f": shown}
    assert encode(codec, text) == buffer.getvalue()
    encode(codec, codec.example())


def test_a_malformed_uuid_is_readable_but_not_writable():
    codec = avro(logical("string", "uuid"))
    text = codec.decode(b"\x08none").text
    assert json.loads(text) == {"f": "none"}
    with pytest.raises(ValueError, match="'none' is not a UUID"):
        encode(codec, text)


def test_avro_accepts_its_standard_json_encoding_and_decimals_as_numbers():
    assert encode(avro(["null", "string"]), '{"f": {"string": "a"}}') == b"\x02\x02a"
    day = Document('{"f": "1970-01-02"}', is_avro_json=True)
    assert avro(logical("int", "date")).encode(day).data == b"\x02"
    codec = avro(MONEY)
    payload = encode(codec, '{"f": 12345678901234567890.1}')
    assert codec.decode(payload).text == '{"f": "12345678901234567890.10"}'


@pytest.mark.parametrize(
    ("kind", "text", "reason"),
    [
        ("int", '{"f": 2147483648}', "out of the range"),
        (["null", "int"], '{"g": 1}', "R has no field g"),
        ("long", '{"f": 1e999999999}', "expected long"),
        (MONEY, '{"f": null}', "expected decimal, not null"),
        (MONEY, '{"f": "12,50"}', "not a decimal number"),
        ("int", "{}", "no default for f"),
        ("int", '{"f": 1,\n}', "not valid JSON at line"),
        (MONEY, '{"f": 0.001}', "does not fit a decimal"),
        (INSTANT, '{"f": "2026-01-02 03:04"}', "no time zone"),
        ("int", '{"f": 1, "f": 2}', "R.f: the key appears twice"),
        ("double", '{"f": 1e999}', "R.f: 1E.999 is out of the range of double"),
        ("bytes", '{"f": {"base64": "a b"}}', 'R.f: "a b" is not base64'),
        (INSTANT, '{"f": "noon"}', 'R.f: "noon" is not a valid timestamp-micros'),
        ("int", '{"f": "1"}', 'R.f: expected int, not "1"'),
        ("long", '{"f": 1.5}', "R.f: expected long, not the number 1.5"),
        ("double", '{"f": true}', "R.f: expected double, not true"),
        (["null", "string"], '{"f": {}}', "R.f: expected string, not an object"),
        (INSTANT, '{"f": []}', "R.f: expected timestamp-micros, not an array"),
        (record("A"), '{"f": 1}', "R.f: expected A, not the number 1"),
        (
            record("A") | {"fields": [{"name": "new", "aliases": ["old"], "type": "int"}]},
            '{"f": {"old": 1, "new": 2}}',
            "R.f: A.new: its alias old has another value",
        ),
        pytest.param("int", "[" * 200_000, "JSON", id="deep"),
    ],
)
def test_avro_rejects_text_that_it_cannot_store_exactly(kind, text, reason):
    with pytest.raises(ValueError, match=reason):
        encode(avro(kind), text)


@pytest.mark.parametrize(
    ("kind", "given", "stored"),
    [
        (logical("long", "timestamp-millis"), "1970-01-01T01:00:01.234999+01:00", 1234),
        (INSTANT, "1970-01-01T00:00:00.000001999Z", 1),
        (logical("int", "time-millis"), "00:00:01.234999+01:00", 1234),
        (logical("long", "local-timestamp-millis"), "1970-01-01T00:00:01.234999+01:00", 1234),
        (logical("long", "local-timestamp-nanos"), "1970-01-01T00:00:00.000000001+01:00", 1),
        ("float", 1e-60, 0),
        (
            record("A") | {"fields": [{"name": "new", "aliases": ["old"], "type": "int"}]},
            {"old": 1, "new": 1},
            {"new": 1},
        ),
    ],
)
def test_avro_applies_the_precision_that_a_type_declares(kind, given, stored):
    codec = avro(kind)
    assert encode(codec, json.dumps({"f": given})) == encode(codec, json.dumps({"f": stored}))


TIMES = [logical("int", "time-millis"), logical("long", "time-micros")]
MOMENTS = [logical("long", "timestamp-millis"), "string"]


@pytest.mark.parametrize(
    ("union", "given", "branch"),
    [
        (TIMES, "03:04:05.001", 0),
        (TIMES, "03:04:05.001001", 1),
        (MOMENTS, "2026-01-02T03:04:05.001+01:00", 0),
        (MOMENTS, "2026-01-02T03:04:05.001001Z", 1),
        ([logical("long", "local-timestamp-micros"), "string"], "2026-01-02T03:04", 0),
        ([logical("long", "local-timestamp-micros"), "string"], "2026-01-02T03:04+01:00", 1),
        ([TIMES[0], "string"], "03:04+01:00", 1),
        (["null", TIMES[0]], "03:04:05.001001+01:00", 1),
    ],
)
def test_a_union_prefers_the_branch_that_keeps_a_whole_time(union, given, branch):
    assert encode(avro(union), json.dumps({"f": given}))[0] == 2 * branch  # Zigzag encoding.


async def test_protobuf_uses_names_imports_and_the_chosen_message():
    async with standing_in() as (registry, client):
        add_shop_schema(registry, "t-value")
        codec = await SchemaCodecs(client).of_subject("t-value")
    assert codec.messages == ["shop.Ping", "shop.Order", "shop.Order.Line"]
    text = '{"unit_price": {"cents": 9007199254740993}, "at": "1970-01-01T00:00:01Z"}'
    payload = encode(codec, text, "shop.Order.Line")
    assert payload.hex() == "040200" + "0a09088180808080808010" + "1a020801"
    assert codec.decode(payload).message == "shop.Order.Line"
    assert json.loads(codec.decode(payload).text) == {
        "unit_price": {"cents": "9007199254740993"},
        "state": "NEW",
        "at": "1970-01-01T00:00:01Z",
    }
    with pytest.raises(ValueError, match='no field named "unit_price"'):
        encode(codec, text)


def test_protobuf_example_has_optional_and_message_fields_and_one_member_of_a_oneof():
    files = """file {
        name: "a" syntax: "proto3"
        dependency: ["google/protobuf/struct.proto", "google/protobuf/any.proto"]
        message_type {
          name: "A" oneof_decl { name: "payment" } oneof_decl { name: "_note" }
          field { name: "card" number: 1 type: TYPE_INT32 oneof_index: 0 }
          field { name: "iban" number: 2 type: TYPE_STRING oneof_index: 0 }
          field { name: "note" number: 3 type: TYPE_STRING oneof_index: 1 proto3_optional: true }
          field { name: "next" number: 4 type_name: "A" }
          field { name: "free" number: 5 type_name: "google.protobuf.Value" }
          field { name: "any" number: 6 type_name: "google.protobuf.Any" }
        }
    }"""
    descriptors = text_format.Parse(files, FileDescriptorSet()).SerializeToString()
    codec = Codec(None, "PROTOBUF", LocalProtobufFormat(descriptors, "A"))
    example = json.loads(codec.example())
    assert example == {"card": 0, "note": "", "next": {}, "free": None, "any": {}}
    assert json.loads(codec.decode(encode(codec, codec.example())).text) == example


def test_protobuf_reads_standard_base64_without_touching_the_warning_filters(monkeypatch):
    file = """file {
        name: "a" dependency: ["google/protobuf/wrappers.proto", "google/protobuf/any.proto"]
        message_type { name: "A" extension_range { start: 100 end: 101 }
          nested_type { name: "ByKeyEntry" options { map_entry: true }
            field { name: "key" number: 1 type: TYPE_STRING }
            field { name: "value" number: 2 type: TYPE_BYTES } }
          field { name: "one_value" number: 1 type: TYPE_BYTES }
          field { name: "many" number: 2 type: TYPE_BYTES label: LABEL_REPEATED }
          field { name: "by_key" number: 3 type_name: "ByKeyEntry" label: LABEL_REPEATED }
          field { name: "inner" number: 4 type_name: "A" }
          field { name: "wrapped" number: 5 type_name: "google.protobuf.BytesValue" }
          field { name: "any" number: 6 type_name: "google.protobuf.Any" label: LABEL_REPEATED }
          field { name: "text" number: 7 type: TYPE_STRING }
          field { name: "note" number: 8 type_name: "google.protobuf.StringValue" } }
        extension { name: "extra" number: 100 type: TYPE_BYTES extendee: "A" } }"""
    descriptors = text_format.Parse(file, FileDescriptorSet()).SerializeToString()
    codec = Codec(None, "PROTOBUF", LocalProtobufFormat(descriptors, "A"))
    data = "+/+/"
    inner = {"one_value": data, "many": [data], "by_key": {data: data}, "text": data}
    packed = [{"@type": "t/A", **inner}, {"@type": "t/google.protobuf.BytesValue", "value": data}]
    value = inner | {"wrapped": data, "note": data, "any": packed, "[extra]": data}
    text = json.dumps(value | {"inner": inner})
    with monkeypatch.context() as patch:
        patch.delattr(warnings, "catch_warnings")  # It is not thread-safe.
        encoded = encode(codec, text)
        assert encode(codec, text.replace("one_value", "oneValue")) == encoded
    assert (encoded.count(b"\xfb\xff\xbf"), encoded.count(b"+/+/")) == (12, 7)


async def test_protobuf_without_descriptors_is_read_by_number_and_is_not_written():
    async with standing_in() as (registry, client):
        registry.add("t-value", "message A { int32 a = 1; }", "PROTOBUF")
        codec = await SchemaCodecs(client).of_subject("t-value")
    assert codec.decode(b"\0\x08\x07").text == '{"1": 7}'
    with pytest.raises(ValueError, match="does not return descriptors"):
        encode(codec, '{"a": 7}')


async def test_json_schema_validates_and_keeps_every_digit():
    schema = {"properties": {"n": {"type": "number"}}, "required": ["n"]}
    async with standing_in() as (registry, client):
        registry.add("t-value", schema, "JSON")
        codec = await SchemaCodecs(client).of_subject("t-value")
    assert encode(codec, '{ "n": 0.10000000000000000001 }') == b'{"n":0.10000000000000000001}'
    assert encode(codec, codec.example()) == b'{"n":0}'
    with pytest.raises(ValueError, match=r"\$\.n: 'x' is not of type 'number'"):
        encode(codec, '{"n": "x"}')
    with pytest.raises(ValueError, match="NaN is not valid JSON"):
        encode(codec, '{"n": NaN}')
    codec.check(b'{"n": NaN}')  # The SDK's deserializer reads it, so a record may be copied.


def test_nested_unions_of_similar_records_do_not_take_exponential_time() -> None:
    wider = record("Wider", f=["null", "Wider", "R"])
    wider["fields"].append({"name": "more", "type": "int", "default": 0})
    codec = avro(["null", wider, "R"])
    payload, text = b"\4" * 60 + b"\0", '{"f": ' * 61 + "null" + "}" * 61
    assert codec.decode(payload).text == text
    assert encode(codec, text) == payload
    with pytest.raises(ValueError, match=r"^R\.f: Wider\.f: "):
        encode(codec, text.replace("null", "1"))


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (["null", MONEY], Decimal("40.58")),
        (MONEY, Decimal("-123.45")),
        ("bytes", b"\xff\1"),
        ({"type": "fixed", "name": "a.F", "size": 2}, b"\xff\1"),
        (["null", "double"], 0.1),
        (["null", INSTANT], datetime(2026, 1, 2, tzinfo=UTC)),
        (["null", STRINGS], {"map": "a"}),
        (["null", "int"], None),
    ],
)
def test_avros_json_encoding_is_read_as_fastavro_writes_it(kind, value):
    fastavro.json_writer(text := StringIO(), record("R", f=kind), [{"f": value}])
    fastavro.schemaless_writer(data := BytesIO(), record("R", f=kind), {"f": value})
    assert avro(kind).encode(Document(text.getvalue(), is_avro_json=True)).data == data.getvalue()


@pytest.mark.parametrize(
    ("kind", "given", "shown"),
    [
        (["null", "long"], "9007199254740993.0", "9007199254740993"),
        (["int", "double"], "5.0", "5.0"),
        (["null", MONEY], "5.0000", '"5.00"'),
        (logical("long", "timestamp-nanos"), '"1970-01-01T01:00:01.00000025+01:00"', "1000000250"),
        (logical("long", "local-timestamp-nanos"), '"1969-12-31 23:59:59.999999999"', "-1"),
    ],
)
def test_avro_accepts_other_spellings_of_a_value(kind, given, shown):
    encoded = avro(kind).encode(Document(f'{{"f": {given}}}'))
    assert (avro(kind).decode(encoded.data).text, encoded.warning) == (f'{{"f": {shown}}}', "")


def test_protobuf_repair_limits_the_fields_of_all_depths_together() -> None:
    value = b"\x20\1" * 60 + b"\x1a\1\xff"  # Sixty booleans precede a string with invalid UTF-8.
    element = bytes([0x0A, len(value)]) + value
    assert ListValue.FromString(repaired(ListValue.DESCRIPTOR, element, []))[0] == "\ufffd"
    with pytest.raises(OverflowError, match="too many fields"):
        repaired(ListValue.DESCRIPTOR, element * 1000, [])
