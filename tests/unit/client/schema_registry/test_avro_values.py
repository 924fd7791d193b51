"""Every value that the Avro specification allows survives a round trip unchanged."""

import json
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Any

import pytest
from fastavro.read import LOGICAL_READERS
from fastavro.write import LOGICAL_WRITERS
from harness.schemas.registry_stand_in import StandIn, framed, read, write

from minikafka_client.schema_registry import Schema, SchemaReference, SchemaRegistry
from minikafka_client.schema_registry.avro import AvroDeserializer, AvroSerializer


def record(name: str, /, **fields: Any) -> dict[str, Any]:
    """Return a record schema. Each field is given as its type or as (type, default)."""
    declared = [
        {"name": field, **dict(zip(("type", "default"), kind, strict=True))}
        if isinstance(kind, tuple)
        else {"name": field, "type": kind}
        for field, kind in fields.items()
    ]
    return {"type": "record", "name": name, "fields": declared}


def logical(kind: str, name: str, /, **more: Any) -> dict[str, Any]:
    return {"type": kind, "logicalType": name, **more}


SIZE = {"type": "enum", "name": "Size", "symbols": ["S", "L"]}
PAIR = {"type": "fixed", "name": "Pair", "size": 2}
DATE, MILLIS = logical("int", "date"), logical("long", "timestamp-millis")
MONEY = logical("bytes", "decimal", precision=4, scale=2)
DURATION = logical("fixed", "duration", name="D", size=12)
LONGS = {"type": "array", "items": "long"}
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
SOON = EPOCH + timedelta(milliseconds=1)
SAME = object()

WRITTEN: dict[str, tuple[Any, Any, bytes, Any]] = {  # schema, value, payload, value as read
    "bytes go without length": ({"type": "bytes", "connect.name": "x"}, b"\2b", b"\2b", SAME),
    "so does a decimal": (MONEY, Decimal("5.13"), b"\2\1", SAME),
    "but not in a union": (["null", "bytes"], b"b", b"\2\2b", SAME),
    "a named enum": (["string", SIZE], ("Size", "L"), b"\2\2", "L"),
    "a named fixed": (["bytes", PAIR], ("Pair", b"ab"), b"\2ab", b"ab"),
    "a named logical type": (["long", DATE], ("int", 3), b"\2\6", date(1970, 1, 4)),
    "a name below a union": (
        ["null", record("R", x=["string", SIZE])],
        {"x": ("Size", "S")},
        b"\2\2\0",
        {"x": "S"},
    ),
    "a hint": ([record("A"), record("B")], {"-type": "B"}, b"\2", {}),
    "a tuple as an array": (["null", LONGS], (1, 2), b"\2\4\2\4\0", [1, 2]),
    "text beside a date": ([DATE, "string"], "no", b"\2\4no", SAME),
    "text like a date": ([DATE, "string"], "20240501", b"\2\x1020240501", SAME),
    "a time beside a date": ([DATE, MILLIS], SOON, b"\2\2", SAME),
    "midnight as a date": (DATE, EPOCH, b"\0", EPOCH.date()),
    "midnight beside a date": ([DATE, MILLIS], EPOCH, b"\2\0", SAME),
    "a rounded time": (MILLIS, SOON + timedelta(microseconds=1), b"\2", SOON),
    "a rounded float": ('"float"', float(2**24 + 1), b"\0\0\x80\x4b", 2**24),
    "an integer that a float holds": ('"float"', 2**24, b"\0\0\x80\x4b", SAME),
    "bytes beside an array": ([LONGS, "bytes"], b"a", b"\2\2a", SAME),
    "a long beside a double": (
        ["double", "long"],
        2**53 + 1,
        b"\2\x82" + b"\x80" * 6 + b"\x20",
        SAME,
    ),
    "a double beside a float": (["float", "double"], 0.0, b"\2" + bytes(8), SAME),
    "the record with just these fields": (
        [record("A", x="long", y=(["null", "long"], None)), record("B", x="long")],
        {"x": 1},
        b"\2\2",
        SAME,
    ),
    "the record that keeps nested fields": (
        [record("A", n=record("X", x="long")), record("B", n=record("Y", x="long", y="long"))],
        {"n": {"x": 1, "y": 2}},
        b"\2\2\4",
        SAME,
    ),
    "defaults": (
        record(
            "R",
            a=("float", "Infinity"),
            b=({"type": "float"}, 0),
            c=("bytes", "\xff"),
            d=(["null", MONEY], "\1"),
            e=["null", "long"],
        ),
        {},
        b"\0\0\x80\x7f\0\0\0\0\2\xff\2\2\1\0",
        {"a": float("inf"), "b": 0, "c": b"\xff", "d": Decimal("0.01"), "e": None},
    ),
    "a bad default that is not needed": (record("R", x=("string", None)), {"x": ""}, b"\0", SAME),
    "a field by its alias": (
        {**record("R"), "fields": [{"name": "x", "aliases": ["y"], "type": "long", "default": 0}]},
        {"y": 1},
        b"\2",
        {"x": 1},
    ),
    "a name as an object": (
        record("R", x=SIZE, y={"type": "Size"}),
        {"x": "S", "y": "L"},
        b"\0\2",
        SAME,
    ),
    "a decimal's spare zeros": (MONEY, Decimal("0.01000"), b"\1", SAME),
    "minus zero": ({**MONEY, **PAIR}, Decimal("-0.00"), b"\0\0", SAME),
    "a decimal that is none": (
        logical("bytes", "decimal", precision=1, scale=2),
        b"\1",
        b"\1",
        SAME,
    ),
    "more digits than declared": (MONEY, b"\x30\x39", b"\x30\x39", Decimal("123.45")),
    "an infinite time": (MILLIS, 2**63 - 1, b"\xfe" + b"\xff" * 8 + b"\1", SAME),
    "days are no months": (DURATION, timedelta(45), b"\0\0\0\0\x2d" + bytes(7), SAME),
    "months are no days": (DURATION, b"\1" + bytes(11), b"\1" + bytes(11), SAME),
    "recursion": (record("L", next=["null", "L"]), {"next": {"next": None}}, b"\2\0", SAME),
}


@pytest.mark.parametrize("case", WRITTEN)
async def test_value_round_trips_with_the_expected_encoding(
    registry: SchemaRegistry, case: str
) -> None:
    schema, value, payload, as_read = WRITTEN[case]
    data = await write(AvroSerializer(registry, schema), value)
    assert data[5:] == payload
    assert await read(AvroDeserializer(registry), data) == (value if as_read is SAME else as_read)


async def test_duration_that_no_timedelta_can_hold_stays_bytes(registry: SchemaRegistry) -> None:
    serializer, deserializer = AvroSerializer(registry, DURATION), AvroDeserializer(registry)
    has_months, has_too_many_days = b"\1" + bytes(11), bytes(4) + b"\xff" * 8
    for value in (timedelta(45, 3, milliseconds=7), has_months, has_too_many_days):
        assert await read(deserializer, await write(serializer, value)) == value


async def test_uuid_that_is_fixed_stays_bytes(registry: SchemaRegistry) -> None:
    kind = {"type": "fixed", "name": "Id", "size": 16, "logicalType": "uuid"}
    data = await write(AvroSerializer(registry, kind), bytes(range(16)))
    assert await read(AvroDeserializer(registry), data) == bytes(range(16))


@pytest.mark.parametrize(
    ("schema", "value", "reason"),
    [
        ("long", 1.9, "R.x: expected long, not float"),
        ("long", True, "expected long"),
        ("int", 2**31, "out of the range"),
        ("float", 1e40, "out of the range"),
        ("boolean", "no", "expected boolean"),
        ("bytes", 3, "expected bytes"),
        (SIZE, "M", "is not a symbol"),
        (PAIR, b"abc", "has 2 bytes"),
        (LONGS, "12", "expected array"),
        ({"type": "map", "values": "long"}, {1: 1}, "expected map"),
        (["string", "long"], ("long", 1.9), "expected long"),
        (["null"], 1, "expected null"),
        (MONEY, Decimal("0.001"), "does not fit a decimal of precision 4 and scale 2"),
        (MONEY, Decimal("1E+2"), "does not fit a decimal"),
        (MONEY, Decimal("NaN"), "does not fit a decimal"),
        (record("Q", y=("long", 0)), {"z": 1}, "R.x: Q has no field z: add it to the schema, or"),
        (["null", record("Q", y=("long", 0))], {"y": 1, 7: 1}, "R.x: Q has no field 7"),
        ({"type": "array", "items": record("Q")}, [{}, {"z": None}], "R.x: Q has no field z"),
        (DATE, SOON, r"R.x: a date cannot hold the time of .*: pass its date\(\)"),
        (["null", DATE], SOON, "R.x: a date cannot hold the time"),
        ("float", 2**24 + 1, "R.x: a float cannot hold the integer 16777217: pass a float"),
        (["float", "double"], 2**53 + 1, "R.x: a double cannot hold the integer"),
        (record("Q", y="boolean"), {}, "no value and no default for y"),
        (record("Q", y=("string", None)), {}, "the default None is not a valid string"),
    ],
)
async def test_invalid_data_is_rejected(
    registry: SchemaRegistry, schema: Any, value: Any, reason: str
) -> None:
    with pytest.raises(ValueError, match=reason):
        await write(AvroSerializer(registry, record("R", x=schema)), {"x": value})


async def test_a_wider_dict_is_narrowed_with_to_dict(registry: SchemaRegistry) -> None:
    schema, order = record("Order", total="long"), {"total": 1, "currency": "JPY"}
    with pytest.raises(ValueError, match="Order has no field currency"):
        await write(AvroSerializer(registry, schema), order)
    narrowing = AvroSerializer(registry, schema, to_dict=lambda each: {"total": each["total"]})
    assert (await write(narrowing, order))[5:] == b"\2"


async def test_validation_can_be_turned_off(registry: SchemaRegistry) -> None:
    schema = record("R", x="boolean", at=MILLIS, n=("long", 1))
    data = await write(AvroSerializer(registry, schema, validate=False), {"x": "yes", "at": SOON})
    assert data[5:] == b"\1\2\2"
    with pytest.raises(ValueError, match="2 bytes follow the value"):
        await read(AvroDeserializer(registry), data + b"\0\0")
    lenient = AvroDeserializer(registry, validate=False)
    assert await read(lenient, data + b"\0\0") == {"x": True, "at": SOON, "n": 1}


EVENTS = [record("v1.Event", a=("long", 0)), record("v2.Event", b=("long", 0))]
RESOLVED: dict[str, tuple[Any, bytes, Any, Any]] = {  # writer, payload, reader, value
    "a long stays one": ("long", b"\2", ["double", "long"], 1),
    "or is promoted": ("long", b"\2", ["null", "double"], 1.0),
    "text stays text": (["bytes", "string"], b"\2\2a", ["null", "bytes", "string"], "a"),
    "bytes as text": ("bytes", b"abc", "string", "abc"),
    "the same namespace first": (EVENTS, b"\2\2", ["null", *EVENTS], {"b": 1}),
    "else any": (record("x.R", a="long"), b"\2", record("y.R", a="long"), {"a": 1}),
    "aliases": (
        record("x.Old", a="long", gone=LONGS),
        b"\2\2\2\0",
        {
            **record("x.New"),
            "aliases": ["Old"],
            "fields": [{"name": "b", "aliases": ["a"], "type": "long"}],
        },
        {"b": 1},
    ),
    "defaults as their types": (
        record("R"),
        b"",
        record("R", at=(MILLIS, 0), m=(["null", MONEY], "\1"), r=(record("Q", d=(DATE, 0)), {})),
        {"at": EPOCH, "m": Decimal("0.01"), "r": {"d": EPOCH.date()}},
    ),
    "a logical type that was added": ("long", b"\2", MILLIS, SOON),
    "the writer's unit": (MILLIS, b"\2", logical("long", "timestamp-micros"), SOON),
    "an enum's default": (SIZE, b"\2", {**SIZE, "symbols": ["S"], "default": "S"}, "S"),
    "a branch that is not used": (["null", "long"], b"\2\2", "long", 1),
}


@pytest.mark.parametrize("case", RESOLVED)
async def test_writer_schema_is_resolved_to_the_reader_schema(
    server: StandIn, registry: SchemaRegistry, case: str
) -> None:
    writer, payload, reader, value = RESOLVED[case]
    data = framed(server.add("t-value", json.dumps(writer)), payload)
    assert repr(await read(AvroDeserializer(registry, json.dumps(reader)), data)) == repr(value)


@pytest.mark.parametrize(
    ("writer", "payload", "reader", "reason"),
    [
        (["null", "long"], b"\0", "long", "null does not match the reader's long"),
        ("bytes", b"a", record("R"), "bytes does not match"),
        (record("A"), b"", record("B"), "A does not match"),
        (record("R"), b"", record("R", x="long"), "no default for x"),
        (SIZE, b"\2", {**SIZE, "symbols": ["S"]}, "no symbol L"),
        (SIZE, b"\1", SIZE, "no symbol -1"),
        ("Missing", b"", "long", "unknown type Missing"),
    ],
)
async def test_incompatible_reader_schema_raises(
    server: StandIn, registry: SchemaRegistry, writer: Any, payload: bytes, reader: Any, reason: str
) -> None:
    data = framed(server.add("t-value", json.dumps(writer)), payload)
    with pytest.raises(ValueError, match=reason):
        await read(AvroDeserializer(registry, json.dumps(reader)), data)


async def test_return_record_name_distinguishes_records_of_the_same_shape(
    registry: SchemaRegistry,
) -> None:
    schema = [record("Created", id="long"), record("Deleted", id="long")]
    data = await write(AvroSerializer(registry, schema), event := ("Deleted", {"id": 1}))
    assert await read(AvroDeserializer(registry, return_record_name=True), data) == event


async def test_references_that_each_declare_a_shared_type(
    server: StandIn, registry: SchemaRegistry
) -> None:
    for name in ("A", "B"):
        server.add(name, record(f"x.{name}", size=SIZE))
    references = [SchemaReference(f"x.{name}", name, 1) for name in ("A", "B")]
    schema = Schema(json.dumps(record("x.R", a="A", b="B")), "AVRO", references)
    value = {"a": {"size": "S"}, "b": {"size": "L"}}
    data = await write(AvroSerializer(registry, schema), value)
    assert await read(AvroDeserializer(registry), data) == value


async def test_custom_logical_type_is_applied(
    registry: SchemaRegistry, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(LOGICAL_WRITERS, "string-json", lambda value, _: json.dumps(value))
    monkeypatch.setitem(LOGICAL_READERS, "string-json", lambda text, *_: json.loads(text))
    data = await write(AvroSerializer(registry, logical("string", "json")), [1])
    assert (data[5:], await read(AvroDeserializer(registry), data)) == (b"\6[1]", [1])
