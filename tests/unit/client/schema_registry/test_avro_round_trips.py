"""Whatever the Avro serializers write can be read again, however deep or empty it is."""

import json
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from unit.client.schema_registry.test_avro_limits import (
    CHAIN,
    NOTHING,
    array,
    chain_of_names,
    decimal,
    doubled,
    nested,
    record,
)

from minikafka.operations.schema_codecs.avro import AvroFormat
from minikafka.operations.schema_codecs.documents import Document
from minikafka_client.schema_registry.avro import value_decoder, value_encoder
from minikafka_client.schema_registry.avro_types import parse
from minikafka_client.schema_registry.schemas import ResolvedSchema, Schema

both_modes = pytest.mark.parametrize("validate", [True, False])
type Step = Callable[[Any], Any]


def resolved(schema: Any) -> ResolvedSchema:
    return ResolvedSchema(Schema(json.dumps(schema)), {})


def codec(schema: Any, validate: bool, **options: Any) -> tuple[Step, Step]:
    root = parse(resolved(schema))
    decode = value_decoder(root, root, validate=True, **options)
    return value_encoder(root, validate=validate), decode


def repeated(step: Step, value: Any, count: int) -> Any:
    for _ in range(count):
        value = step(value)
    return value


def deepest(write: Step, step: Step, innermost: Any) -> tuple[int, Any]:
    """Return the largest number of steps that `write` accepts, and its result for them."""
    low, high, written = 0, 1024, write(innermost)
    while high - low > 1:
        middle = (low + high) // 2
        try:
            low, written = middle, write(repeated(step, innermost, middle))
        except ValueError, RecursionError:
            high = middle
    return low, written


RECURSIONS: dict[str, tuple[Any, Step, Any, int]] = {
    "union": (CHAIN, lambda inner: {"next": inner}, {"next": None}, 900),
    "array": (record("T", a=array("T")), lambda inner: {"a": [{"a": []}, inner]}, {"a": []}, 900),
    "map": (
        record("T", m={"type": "map", "values": "T"}),
        lambda inner: {"m": {"key": inner}},
        {"m": {}},
        900,
    ),
    "several branches": (
        record("T", u=["long", array("T"), "T"]),
        lambda inner: {"u": inner},
        {"u": 7},
        900,
    ),
    "mutual": (
        record("A", b=array(record("B", a=array("A"), again=array("B")))),
        lambda inner: {"b": [{"a": [], "again": [{"a": [inner], "again": []}]}]},
        {"b": []},
        450,
    ),
    "deep schema": (
        record("T", a=nested(195, "T")),
        lambda inner: {"a": repeated(lambda each: [each], inner, 195)},
        {"a": []},
        25,
    ),
}
"""A schema, a step that nests a value, the innermost value, and the steps that can be written."""


@both_modes
@pytest.mark.parametrize("case", RECURSIONS)
def test_recursive_values_are_read_as_deep_as_they_are_written(case: str, validate: bool) -> None:
    schema, step, innermost, steps_max = RECURSIONS[case]
    encode, decode = codec(schema, validate)
    count = deepest(encode, step, innermost)[0] if validate else steps_max
    assert count >= steps_max // 7
    with pytest.raises(ValueError, match="nested"):
        encode(repeated(step, innermost, steps_max + 1))
    for each in {*range(min(count, 70)), count}:
        value = repeated(step, innermost, each)
        assert decode(payload := encode(value)) == value
    assert codec(schema, validate, tags=lambda *_: True)[1](payload)


@pytest.mark.parametrize("case", RECURSIONS)
def test_the_tools_show_the_deepest_value_that_they_write(case: str) -> None:
    schema, step, innermost, _ = RECURSIONS[case]
    tools = AvroFormat(resolved(schema))
    count, encoded = deepest(lambda each: tools.encode(Document(json.dumps(each))), step, innermost)
    assert count > 0
    assert json.loads(tools.decode(encoded.data).text) == repeated(step, innermost, count)


@both_modes
@pytest.mark.parametrize("levels", [188, 189, 190, 191, 199, 200, 201, 250])
def test_types_that_nest_without_recursion_are_read(levels: int, validate: bool) -> None:
    encode, decode = codec(nested(levels, ["null", "string"]), validate)
    value = repeated(lambda inner: [inner], "text", levels)
    assert decode(encode(value)) == value


def test_a_long_chain_of_named_types_is_read() -> None:
    encode, decode = codec(chain_of_names(600), validate=False)
    value = {f"f{number}": None for number in range(600)}
    value["f600"] = repeated(lambda inner: {"x": inner}, None, 601)
    assert decode(encode(value)) == value


def test_a_reader_needs_no_more_frames_than_the_writer_had() -> None:
    def read_below(frames: int) -> Any:
        if frames:
            return read_below(frames - 1)
        return value_decoder(root, root, validate=True)(payload)

    root, value = parse(resolved(nested(200, "int"))), repeated(lambda inner: [inner], 7, 200)
    payload = value_encoder(root, validate=True)(value)
    assert read_below(700) == value


@both_modes
def test_fixed_of_size_zero_is_written_and_read(validate: bool) -> None:
    schema = record("R", a=NOTHING, b=["null", "Zero"], c=array("Zero"), d="int")
    encode, decode = codec(schema, validate)
    value = {"a": {"a": None, "b": b""}, "b": b"", "c": [b"", b""], "d": 3}
    assert encode(value) == b"\2\4\0\6"
    assert decode(b"\2\4\0\6") == value
    with pytest.raises(ValueError):
        encode(value | {"c": [b"x"]})


@both_modes
@pytest.mark.parametrize(
    ("items", "item", "count_max"),
    [
        ("null", None, 100_000),
        (["int", doubled(9, "null")], repeated(lambda x: {"a": x, "b": x}, None, 9), 295),
    ],
)
def test_too_many_values_without_bytes_are_not_written(
    items: Any, item: Any, count_max: int, validate: bool
) -> None:
    encode, decode = codec(array(items), validate)
    assert decode(encode([item] * count_max)) == [item] * count_max
    with pytest.raises(ValueError, match="zero bytes"):
        encode([item] * (count_max + 1))


def test_a_huge_decimal_is_not_written() -> None:
    with pytest.raises(ValueError, match="a decimal has more than"):
        codec(decimal(2), validate=True)[0](b"\1" * 70_000)


def test_threads_share_a_reader() -> None:
    def read_often(number: int) -> bool:
        value = repeated(lambda inner: {"n": number, "next": inner}, None, 12 * number)
        payload = encode(value)
        return all(decode(payload) == value for _ in range(100))

    encode, decode = codec(record("T", next=["null", "T"], n="int"), validate=True)
    usual_s = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    try:
        with ThreadPoolExecutor(6) as threads:
            assert all(threads.map(read_often, range(1, 7)))
    finally:
        sys.setswitchinterval(usual_s)
