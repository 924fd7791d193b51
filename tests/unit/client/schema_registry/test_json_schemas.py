"""Tests JSON Schema validation in each draft, and that remote schemas are never downloaded."""

import json
from typing import Any

import pytest
from harness.schemas.registry_stand_in import StandIn, framed, read, write

from minikafka.registry.formats.parsing import parse_schema
from minikafka_client import ConfigError
from minikafka_client.schema_registry import Schema, SchemaReference, SchemaRegistry
from minikafka_client.schema_registry.json_schema import (
    JsonSchemaDeserializer,
    JsonSchemaSerializer,
)

DRAFT_4 = "https://json-schema.org/draft-04/schema#"
DRAFT_2020 = "http://json-schema.org/draft/2020-12/schema"
INTEGER = {"type": "integer"}
WORDS = r"^([a-zA-Z0-9]+\s?)*$"
NAME = "Annamaria Lopezfernandez Martinezcruz"
NAMED, MISNAMED = {NAME: 1}, {f"{NAME}!": 1}
BY_WORDS = {"patternProperties": {WORDS: INTEGER, "^(?!x)y": INTEGER}}
CASES: dict[str, tuple[Any, Any, Any]] = {  # schema, valid, not valid
    "nested repetition": ({"pattern": WORDS}, NAME, f"{NAME}!"),
    "nested repetition in propertyNames": ({"propertyNames": {"pattern": WORDS}}, NAMED, MISNAMED),
    "nested repetition in patternProperties": (BY_WORDS, MISNAMED, {NAME: ""}),
    "nested repetition and additionalProperties": (
        {**BY_WORDS, "additionalProperties": False},
        NAMED,
        MISNAMED,
    ),
    **{
        f"nested repetition and unevaluatedProperties in {draft}": (
            {"$schema": draft, "allOf": [BY_WORDS], "unevaluatedProperties": False},
            NAMED,
            MISNAMED,
        )
        for draft in (DRAFT_2020, "https://json-schema.org/draft/2019-09/schema")
    },
    "nested repetition after a reference to the root": (
        {"$schema": DRAFT_4, "pattern": WORDS, "items": {"$ref": "#"}},
        [[NAME]],
        [[f"{NAME}!"]],
    ),
    "properties that are evaluated by reference and by condition": (
        {
            "$schema": DRAFT_2020,
            "$defs": {"words": BY_WORDS},
            "$ref": "#/$defs/words",
            "if": {"required": ["a"]},
            "then": {"properties": {"!": INTEGER}},
            "anyOf": [True, {"properties": {"!": True}, "required": ["b"]}],
            "unevaluatedProperties": False,
        },
        {"a": 1, "!": 1},
        {"c": 1, "!": 1},
    ),
    "additionalProperties evaluates properties in draft 2019-09": (
        {
            "$schema": "https://json-schema.org/draft/2019-09/schema",
            "additionalProperties": INTEGER,
            "unevaluatedProperties": False,
        },
        {"a": 1},
        {"a": ""},
    ),
    "draft 4": ({"$schema": DRAFT_4, "minimum": 1, "exclusiveMinimum": True}, 2, 1),
    "draft 4 unnamed": ({"minimum": 1, "exclusiveMinimum": True}, 2, 1),
    "draft 7 unnamed": ({"const": 1}, 1, 2),
    "draft 2020": ({"$schema": DRAFT_2020, "prefixItems": [INTEGER], "items": False}, [1], ["1"]),
    "draft 2020 unnamed": ({"prefixItems": [INTEGER]}, [1], ["1"]),
    "draft 3": (
        {"$schema": DRAFT_4.replace("4", "3"), "properties": {"a": {"required": True}}},
        {"a": 1},
        {},
    ),
    "any character": ({"pattern": "^[^]$"}, "\n", "ab"),
    "posix classes": ({"pattern": r"^\p{Alpha}[\p{Punct}\p{Digit}]\P{XDigit}$"}, "é[g", "é[f"),
    "hyphen beside a class": ({"pattern": r"^[\w-.]+[+-\d]$"}, "a-.-", "a,"),
    "cents": ({"multipleOf": 0.01}, 19.99, 19.991),
    "a tuple": ({"type": "array", "items": INTEGER}, (1, 2), (1, "2")),
    "a number as key": ({"required": ["1"]}, {1: 0}, {2: 0}),
    "categories": ({"pattern": r"^\p{Lu}[\p{L}\]-]+\P{L}$"}, "Éa-]ß1", "éa1"),
    "named groups": ({"pattern": r"^(?<c>[a[])\k<c>(?<!b)[^]\u{1F600}$"}, "[[\n😀", "a[\n😀"),
    "names of properties": (
        {"patternProperties": {r"^\p{L}$": INTEGER}, "additionalProperties": False},
        {"é": 1},
        {"1": 1},
    ),
    "keywords as names": (
        {"properties": {"const": {"multipleOf": 0.1}, "x": {"const": {"pattern": "("}}}},
        {"const": 0.3, "x": {"pattern": "("}},
        {"const": 0.35},
    ),
    "$defs for definitions": (
        {"definitions": {"n": INTEGER}, "items": {"$ref": "#/$defs/n"}},
        [1],
        ["1"],
    ),
}


@pytest.mark.parametrize("case", CASES)
async def test_valid_document_passes_and_invalid_one_raises(
    registry: SchemaRegistry, case: str
) -> None:
    schema, valid, invalid = CASES[case]
    serializer, deserializer = (
        JsonSchemaSerializer(registry, schema),
        JsonSchemaDeserializer(registry),
    )
    data = await write(serializer, valid)
    assert await read(deserializer, data) == json.loads(json.dumps(valid))
    with pytest.raises(ValueError, match=r"^\$.{,120}$"):
        await write(serializer, invalid)
    with pytest.raises(ValueError, match=r"^\$"):
        await read(deserializer, data[:5] + json.dumps(invalid).encode())


@pytest.mark.parametrize(
    ("root", "middle"),
    [
        ({}, {}),
        ({"$id": "https://shop.example/a/root.json"}, {}),
        ({"$schema": DRAFT_4, "id": "https://shop.example/root.json"}, {}),
        ({"$schema": DRAFT_2020}, {"$id": "https://other.example/b/middle.json"}),
    ],
)
async def test_nested_references_with_relative_names(
    server: StandIn, registry: SchemaRegistry, root: dict[str, Any], middle: dict[str, Any]
) -> None:
    server.add("leaf", {"definitions": {"n": INTEGER}}, "JSON")
    middle = {**middle, "items": {"$ref": "./leaf.json#/definitions/n"}}
    server.add("middle", middle, "JSON", [SchemaReference("./leaf.json", "leaf", 1)])
    text = json.dumps({**root, "items": {"$ref": "common/middle.json"}})
    schema = Schema(text, "JSON", [SchemaReference("common/middle.json", "middle", 1)])
    serializer = JsonSchemaSerializer(registry, schema)
    assert await read(JsonSchemaDeserializer(registry), await write(serializer, [[1]])) == [[1]]
    with pytest.raises(ValueError, match="not of type 'integer'"):
        await write(serializer, [["1"]])


async def test_a_remote_ref_is_not_fetched(server: StandIn, registry: SchemaRegistry) -> None:
    data = framed(server.add("t-value", {"$ref": f"{server.url}remote.json"}, "JSON"), b"1")
    with pytest.raises(ValueError, match="none is downloaded"):
        await read(JsonSchemaDeserializer(registry), data)
    assert server.requests == ["/schemas/ids/1?subject=t-value"]


async def test_validation_can_be_turned_off(server: StandIn, registry: SchemaRegistry) -> None:
    schema = {"type": "string", "pattern": r"\p{Script=Greek}"}
    with pytest.raises(ConfigError, match="see validate=False"):
        JsonSchemaSerializer(registry, schema)
    data = await write(JsonSchemaSerializer(registry, schema, validate=False), 1)
    deserializer = JsonSchemaDeserializer(registry, validate=False)
    assert await read(deserializer, data) == 1
    assert server.requests == [
        "/subjects/t-value/versions/latest",
        "/subjects/t-value/versions",
        "/schemas/ids/1?subject=t-value",
    ]
    with pytest.raises(ValueError, match="no magic byte"):
        await read(deserializer, b"1")


async def test_invalid_json_schema_is_rejected(registry: SchemaRegistry) -> None:
    with pytest.raises(ConfigError, match="not valid"):
        JsonSchemaSerializer(registry, {"type": "nothing"})


@pytest.mark.parametrize("case", CASES)
def test_registry_accepts_what_the_serializer_accepts(case: str) -> None:
    first, second = (parse_schema("JSON", json.dumps(CASES[case][0])) for _ in range(2))
    assert first.incompatibilities(second) == []
