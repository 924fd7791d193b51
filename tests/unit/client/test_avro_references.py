"""Avro types from referenced schemas can be used in fields, unions, arrays and maps."""

import json
from typing import Any

import pytest

from minikafka_client.schema_registry import Schema
from minikafka_client.schema_registry.avro import value_decoder, value_encoder
from minikafka_client.schema_registry.avro_types import parse
from minikafka_client.schema_registry.schemas import ResolvedSchema


def record(name: str, **types: Any) -> dict[str, Any]:
    fields = [{"name": field, "type": kind} for field, kind in types.items()]
    return {"type": "record", "name": name, "fields": fields}


REFERENCED = (
    {"type": "enum", "name": "a.City", "symbols": ["OSLO"]},
    record("a.Left", city="City"),
    record("b.Right", town="a.City"),
)
LEFT, RIGHT = {"city": "OSLO"}, {"town": "OSLO"}
CASES = {
    "diamond": (record("Top", x="a.Left", y="b.Right"), {"x": LEFT, "y": RIGHT}),
    "union": (["a.Left", "b.Right"], RIGHT),
    "array": ({"type": "array", "items": "a.Left"}, [LEFT]),
    "map": ({"type": "map", "values": ["null", "b.Right"]}, {"k": RIGHT}),
    "twice in a union": (["null", record("c.A", x=record("B"), y="B")], {"x": {}, "y": {}}),
    "recursive": (record("Link", next=["null", "Link"]), {"next": {"next": None}}),
}


@pytest.mark.parametrize("case", CASES)
def test_a_value_is_read_as_it_was_written(case: str) -> None:
    document, value = CASES[case]
    references = {each["name"]: Schema(json.dumps(each)) for each in REFERENCED}
    root = parse(ResolvedSchema(Schema(json.dumps(document)), references))
    decode = value_decoder(root, root, validate=True)
    assert decode(value_encoder(root, validate=True)(value)) == value
