"""The Avro deserializer checks a payload's union indexes, item counts and nesting depth."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from harness.schemas.registry_stand_in import StandIn, framed, read

from minikafka.operations.schema_codecs.avro import AvroFormat
from minikafka.records.varint import varint
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.avro import AvroDeserializer, value_encoder
from minikafka_client.schema_registry.avro_types import parse
from minikafka_client.schema_registry.schemas import ResolvedSchema, Schema


def record(name: str, **fields: Any) -> dict[str, Any]:
    declared = [{"name": field, "type": kind} for field, kind in fields.items()]
    return {"type": "record", "name": name, "fields": declared}


def array(items: Any) -> dict[str, Any]:
    return {"type": "array", "items": items}


def doubled(levels: int, leaf: Any) -> Any:
    """Return a record type with 2 ** `levels` fields of the type `leaf`."""
    schema = record("D0", a=leaf, b=leaf)
    for level in range(1, levels):
        schema = record(f"D{level}", a=schema, b=f"D{level - 1}")
    return schema


def decimal(scale: int) -> Any:
    return {"type": "bytes", "logicalType": "decimal", "precision": scale, "scale": scale}


OPTIONAL = ["null", "long"]
CHAIN = record("Link", next=["null", "Link"])
NOTHING = record("Nothing", a="null", b={"type": "fixed", "name": "Zero", "size": 0})
TWO_TO_THE_41 = b"\x80" * 6 + b"\1"

REFUSED: dict[str, tuple[Any, bytes, str]] = {
    "branch -1": (OPTIONAL, b"\1\2", "union branch -1"),
    "branch -2": (OPTIONAL, b"\3", "union branch -2"),
    "branch 2": (OPTIONAL, b"\4", "union branch 2"),
    "a branch in a map": ({"type": "map", "values": array(OPTIONAL)}, b"\2\0\2\3\0\0", "branch"),
    "a branch in a named type": (record("R", a=record("A", x=OPTIONAL), b="A"), b"\0\3", "branch"),
    "a branch in a recursion": (CHAIN, b"\2\3", "union branch -2"),
    "symbol -1": ({"type": "enum", "name": "E", "symbols": ["A"]}, b"\1", "no symbol -1"),
    "empty items": (
        record("R", a=NOTHING, b=array("Nothing")),
        varint(100_001),
        "encoded in zero bytes",
    ),
    "trillions of empty items": (array("null"), TWO_TO_THE_41, "array items that"),
    "a billion nulls": (doubled(30, "null"), b"", "expands to more than"),
    "a billion numbers": (["null", doubled(30, "int")], b"\2", "expands to more than"),
    "many large items": (array(doubled(12, "null")), b"\xd0\x0f\0", "zero bytes"),
    "many nulls for each byte": (
        {"type": "map", "values": record("R", a="int", b=doubled(12, "null"))},
        b"\xd0\x0f" + bytes(2001),
        "zero bytes",
    ),
    "many nulls for each recursion": (
        record("R", next=["null", "R"], **{f"f{number}": "null" for number in range(1000)}),
        b"\2" * 900 + b"\0",
        "zero bytes",
    ),
    "many arrays of nulls": (
        record("R", **{f"f{number}": array("null") for number in range(16)}),
        16 * b"\xa0\x9c\x01\0",
        "zero bytes",
    ),
    "a huge scale": (record("R", a=decimal(10**9)), b"\2\1", "the scale 1000000000"),
    "a huge decimal": (decimal(2), b"\1" * 70_000, "a decimal has more than"),
    "a long chain": (CHAIN, b"\2" * 500_000 + b"\0", "nested"),
    "a deep tree": (record("Tree", children=array("Tree")), b"\2" * 500_000, "nested"),
    "a type without end": (record("Loop", again="Loop"), b"", "nested"),
}


@pytest.mark.parametrize("case", REFUSED)
async def test_invalid_data_is_rejected(
    server: StandIn, registry: SchemaRegistry, case: str
) -> None:
    schema, payload, reason = REFUSED[case]
    data = framed(server.add("t-value", json.dumps(schema)), payload)
    with pytest.raises(ValueError, match=reason):
        await read(AvroDeserializer(registry), data)


async def test_depth_limit_resets_for_each_payload_and_sibling(
    server: StandIn, registry: SchemaRegistry
) -> None:
    schema_id = server.add("t-value", json.dumps(record("R", a=CHAIN, b="Link", c=array("null"))))
    deserializer, deepest = AvroDeserializer(registry), b"\2" * 900 + b"\0"
    with pytest.raises(ValueError, match="nested"):
        await read(deserializer, framed(schema_id, b"\2" + deepest))
    value = await read(deserializer, framed(schema_id, deepest * 2 + b"\4\0"))
    link, depth = value["b"], 0
    while link := link["next"]:
        depth += 1
    assert (depth, value["c"]) == (900, [None, None])


def test_large_ordinary_values_are_read_and_shown() -> None:
    def shown(schema: Any, payload: bytes) -> Any:
        codec = AvroFormat(ResolvedSchema(Schema(json.dumps(schema)), {}))
        document = codec.decode(payload)
        assert codec.encode(document).data == payload
        return json.loads(document.text)

    assert shown(doubled(14, "int"), bytes(1 << 14)).keys() == {"a", "b"}
    assert shown(array(NOTHING), b"\4\0") == 2 * [{"a": None, "b": ""}]
    assert shown(record("R", a=decimal(16_383)), b"\2\7") == {"a": "7e-16383"}


def test_defaults_cannot_multiply(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("minikafka_client.schema_registry.avro_types.EXPANDED_VALUES_MAX", 1000)
    schema = record("D0")
    for level in range(1, 40):
        schema = record(f"D{level}", a=["null", array(schema)])
        schema["fields"][0]["default"] = [{}, {}]
    encode = value_encoder(parse(ResolvedSchema(Schema(json.dumps(schema)), {})), validate=True)
    with pytest.raises(ValueError, match="a default expands to more than"):
        encode({})


def nested(levels: int, innermost: Any) -> Any:
    for _ in range(levels):
        innermost = array(innermost)
    return innermost


def chain_of_names(length: int) -> dict[str, Any]:
    """Return a flat schema in which each of `length` records contains the previous one."""
    records = [record("R0", x="null")] + [record(f"R{n + 1}", x=f"R{n}") for n in range(length)]
    return record("Top", **{f"f{n}": ["null", each] for n, each in enumerate(records)})


READ_ON_A_SMALL_STACK = """
import json, sys, threading
from minikafka_client.schema_registry.avro import value_decoder
from minikafka_client.schema_registry.avro_types import parse
from minikafka_client.schema_registry.schemas import ResolvedSchema, Schema

def read(decode, payload):
    try:
        decode(payload)
        print("read")
    except ValueError as error:
        print(error)

for schema, payload in json.load(open(sys.argv[1])):
    root = parse(ResolvedSchema(Schema(json.dumps(schema), "AVRO"), {}))
    decode = value_decoder(root, root, validate=True)
    threading.stack_size(512 << 10)
    thread = threading.Thread(target=read, args=(decode, payload.encode()))
    thread.start()
    thread.join()
"""


def test_deep_payloads_do_not_overflow_a_small_stack(tmp_path: Path) -> None:
    cases = [
        (CHAIN, "\2" * 900 + "\0"),
        (record("Wide", inner=nested(100, "Wide")), "\2" * 200_000),
        (chain_of_names(2_000), "\0" * 2_000 + "\2"),
    ]
    (tmp_path / "cases").write_text(json.dumps(cases))
    command = [sys.executable, "-c", READ_ON_A_SMALL_STACK, str(tmp_path / "cases")]
    output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    assert output.splitlines() == ["read", "records are nested more than 195 deep", "read"]


COPY_AT_THE_EXIT = """
import atexit, sys
from minikafka_client.schema_registry.avro import value_decoder, value_encoder
from minikafka_client.schema_registry.avro_types import parse
from minikafka_client.schema_registry.schemas import ResolvedSchema, Schema

root, payload = parse(ResolvedSchema(Schema(sys.argv[1], "AVRO"), {})), bytes([2] * 900 + [0])
decode, encode = value_decoder(root, root, validate=True), value_encoder(root, validate=False)
atexit.register(lambda: print(encode(decode(payload)) == payload))
"""


@pytest.mark.parametrize(
    "first", ["", "from gevent import monkey; monkey.patch_all()"], ids=["threads", "gevent"]
)
def test_deep_values_work_after_the_main_thread_has_ended(first: str) -> None:
    command = [sys.executable, "-c", first + COPY_AT_THE_EXIT, json.dumps(CHAIN)]
    ended = subprocess.run(command, capture_output=True, text=True, check=True)
    assert (ended.stdout, ended.stderr) == ("True\n", "")


@pytest.mark.parametrize("validate", [True, False])
def test_value_that_contains_itself_is_not_written(validate: bool) -> None:
    root = parse(ResolvedSchema(Schema(json.dumps(CHAIN), "AVRO"), {}))
    encode, link = value_encoder(root, validate=validate), {"next": None}
    for _ in range(150):
        link = {"next": link}
    assert encode(link) == b"\2" * 150 + b"\0"
    link["next"] = link
    with pytest.raises(ValueError, match="contains itself"):
        encode(link)
