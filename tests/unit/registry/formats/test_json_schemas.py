"""JSON schemas: the printed form, drafts, references, compatibility rules and limits."""

import json
from pathlib import Path
from random import Random
from typing import Any

import jsonschema
import pytest

from minikafka.registry.formats.parsing import parse_schema
from minikafka.registry.formats.schema import Dependency, InvalidSchemaError, ParsedSchema

DRAFT_4 = {"$schema": "http://json-schema.org/draft-04/schema#"}
DRAFT_2019 = {"$schema": "https://json-schema.org/draft/2019-09/schema"}
DRAFT_2020 = {"$schema": "https://json-schema.org/draft/2020-12/schema"}
TEXT, WHOLE, NUMBER, NULL = ({"type": t} for t in ("string", "integer", "number", "null"))
CLOSED = {"additionalProperties": False}


def parsed(schema: Any, references: dict[str, Any] | None = None, **options: bool) -> ParsedSchema:
    dependencies = [Dependency(k, json.dumps(v)) for k, v in (references or {}).items()]
    return parse_schema("JSON", json.dumps(schema), dependencies, **options)


def having(**properties: Any) -> dict[str, Any]:
    return {"type": "object", "properties": properties}


def kinds(reader: ParsedSchema, writer: ParsedSchema) -> list[str]:
    return [reason.partition(":")[0] for reason in reader.incompatibilities(writer)]


def test_printed_form_has_no_spaces_and_is_sorted_only_by_normalization() -> None:
    text = '{ "title": "é x", "maximum": 0.10000000000000000001 }'
    assert parse_schema("JSON", text).text == '{"title":"é x","maximum":0.10000000000000000001}'
    assert parse_schema("JSON", text, normalize=True).text.startswith('{"maximum"')


@pytest.mark.parametrize(
    ("schema", "reason"),
    [
        ("string", "must be an object or a boolean"),
        (having(a={"type": "text"}), "#/properties/a/type"),
        (having(a=5), "#/properties/a must be"),
        ({"required": ["a", 1]}, "#/required"),
        ({"allOf": []}, "#/allOf"),
        ({"dependencies": {"a": [1]}}, "#/dependencies"),
        ({"pattern": "(a"}, "missing closing"),
        (DRAFT_2019 | {"exclusiveMinimum": True, "minimum": 1}, "#/exclusiveMinimum"),
        (DRAFT_2020 | {"items": [TEXT]}, "#/items"),
        (having(a={"$ref": "#/absent"}), "cannot be resolved"),
        ({"$ref": "http://[bad"}, "is invalid|cannot be resolved"),
        ({"anyOf": [TEXT, {"$ref": "#"}]}, "endless loop"),
    ],
)
def test_invalid_schema_is_refused_with_the_reason(schema: Any, reason: str) -> None:
    with pytest.raises(InvalidSchemaError, match=reason):
        parsed(schema)


@pytest.mark.parametrize(
    "schema",
    [
        True,
        {"pattern": r"^(?=a)\p{L}(?<n>b)\1$"},
        {"$schema": "https://example.invalid/own-dialect"},
        {"$ref": DRAFT_4["$schema"]},
        {"dependencies": {"a": TEXT, "b": ["a"]}},
        having(properties=TEXT, **{"$ref": TEXT, "$id": TEXT}),
        DRAFT_4 | {"required": [], "additionalProperties": False},
        DRAFT_2020 | {"id": "x", "$defs": {"a": {"$id": "#/$defs/a"}}},
        {"oneOf": [{"anyOf": [TEXT, NULL]}, WHOLE]},
        having(children={"items": {"$ref": "#"}}),
        DRAFT_2019 | {"$recursiveAnchor": True, "items": {"$recursiveRef": "#"}},
        DRAFT_2020 | {"$dynamicAnchor": "n", "items": {"$dynamicRef": "#n"}},
        {"definitions": {"unused": {"$ref": "#/absent"}}},
        {"pattern": "^[^]*$"},
    ],
)
def test_unusual_schema_is_valid_and_compatible_with_itself(schema: Any) -> None:
    assert parsed(schema).incompatibilities(parsed(schema)) == []


def test_stored_schema_is_compared_without_its_invalid_keywords() -> None:
    stored = parsed({"type": "string", "required": True, "not": {"$ref": "gone"}}, strict=False)
    assert kinds(parsed(TEXT), stored) == []


def test_ref_reads_no_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "other.json"
    path.write_text("{}")
    monkeypatch.chdir(tmp_path)
    for reference in (path.as_uri(), str(path), path.name):
        with pytest.raises(InvalidSchemaError, match="reads no files or URLs"):
            parsed({"$ref": reference})


@pytest.mark.parametrize(
    ("reference", "name"),
    [
        ("other.json#/$defs/a~1b%20c", "other.json"),
        ("other.json#/$defs/a~1b%20c", "https://shop.invalid/other.json"),
        ("./other.json#anchor", "other.json"),
        ("urn:other#anchor", "any name"),
    ],
)
def test_change_inside_a_reference_is_found(reference: str, name: str) -> None:
    def version(target: dict[str, Any]) -> ParsedSchema:
        other = {"$id": "urn:other", "$defs": {"a/b c": target | {"$id": "#anchor"}}}
        root = having(a={"$ref": reference}) | {"$id": "https://shop.invalid/root.json"}
        return parsed(root, {name: other})

    assert kinds(version(NUMBER), version(WHOLE)) == []
    assert kinds(version(WHOLE), version(NUMBER)) == ["TYPE_NARROWED"]


def sealed(**properties: Any) -> dict[str, Any]:
    return DRAFT_2020 | {"allOf": [having(**properties)], "unevaluatedProperties": False}


def conditional(then: Any) -> dict[str, Any]:
    return {"if": {"required": ["a"]}, "then": then}


@pytest.mark.parametrize(
    ("wide", "narrow", "kind"),
    [
        (True, TEXT, "TYPE_NARROWED"),
        (TEXT, False, "TYPE_CHANGED"),
        (NUMBER, WHOLE, "TYPE_NARROWED"),
        (TEXT, {"enum": ["a"]}, "ENUM_ADDED"),
        ({"enum": [1.0, True]}, {"const": 1, "type": ["integer", "boolean"]}, "TYPE_NARROWED"),
        ({"enum": [1, 2]}, {"const": 2}, "ENUM_NARROWED"),
        ({"minimum": 0}, {"exclusiveMinimum": 0}, "BOUND_NARROWED"),
        ({"maximum": 5}, DRAFT_4 | {"maximum": 5, "exclusiveMaximum": True}, "BOUND_NARROWED"),
        ({"maxLength": 9, "minLength": 0}, {"maxLength": 8}, "BOUND_NARROWED"),
        ({"minItems": 1}, {"minItems": 2}, "BOUND_NARROWED"),
        ({}, {"maxProperties": 2}, "BOUND_NARROWED"),
        ({"multipleOf": 0.1}, {"multipleOf": 0.3}, "MULTIPLE_OF_NARROWED"),
        ({"format": "date"}, {"pattern": "a"}, "PATTERN_ADDED"),
        ({"items": NUMBER}, {"items": WHOLE}, "ITEMS_NARROWED"),
        ({"items": [TEXT]}, DRAFT_2020 | {"prefixItems": [TEXT, NULL]}, "ITEMS_NARROWED"),
        ({"items": [TEXT, NULL]}, {"items": [TEXT], "additionalItems": False}, "ITEMS_NARROWED"),
        ({}, DRAFT_2020 | {"unevaluatedItems": False}, "ITEMS_NARROWED"),
        ({}, {"uniqueItems": True}, "UNIQUE_ITEMS_ADDED"),
        (
            {"contains": TEXT},
            DRAFT_2019 | {"contains": TEXT, "minContains": 2},
            "CONTAINS_NARROWED",
        ),
        (having(b={}), having(a=TEXT), "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"),
        (having(a=TEXT) | CLOSED, having() | CLOSED, "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"),
        (sealed(a=TEXT, b=TEXT), sealed(a=TEXT), "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"),
        ({"additionalProperties": TEXT}, CLOSED, "ADDITIONAL_PROPERTIES_NARROWED"),
        (
            {"patternProperties": {"^x_": TEXT}} | CLOSED,
            {"properties": {"x_a": TEXT}} | CLOSED,
            "PATTERN_PROPERTIES_NARROWED",
        ),
        ({}, {"propertyNames": {"maxLength": 3}}, "PROPERTY_NAMES_NARROWED"),
        ({"prefixItems": [NUMBER]}, {"prefixItems": [WHOLE]}, "ITEMS_NARROWED"),
        ({"minimum": 1}, {"minimum": 1, "exclusiveMinimum": True}, "BOUND_NARROWED"),
        (NUMBER, {"$ref": "#/$defs/a", "definitions": {"a": WHOLE}}, "TYPE_NARROWED"),
        ({}, {"required": ["a"]}, "REQUIRED_PROPERTY_ADDED"),
        ({}, DRAFT_2019 | {"dependentRequired": {"a": ["b"]}}, "DEPENDENCY_NARROWED"),
        ({}, {"dependencies": {"a": {"minProperties": 2}}}, "DEPENDENCY_NARROWED"),
        ({"not": NULL}, {"not": {"type": ["null", "array"]}}, "NOT_EXTENDED"),
        (
            conditional({"minProperties": 2}),
            conditional({"minProperties": 3}),
            "CONDITION_NARROWED",
        ),
        ({"oneOf": [NULL, TEXT, WHOLE]}, {"type": ["string", "null"]}, "TYPE_CHANGED"),
        ({"anyOf": [TEXT, NUMBER]}, {"anyOf": [WHOLE, TEXT]}, "COMBINED_TYPE_NARROWED"),
        ({"anyOf": [TEXT, NULL]}, {"oneOf": [TEXT, NULL]}, "COMBINED_TYPE_CHANGED"),
        (
            having(a=NUMBER, b=TEXT),
            {"allOf": [having(a=WHOLE), having(b=TEXT)]},
            "TYPE_NARROWED",
        ),
        (
            {"$ref": "#/$defs/a", "maxLength": 1, "$defs": {"a": TEXT}},
            DRAFT_2019 | {"$ref": "#/$defs/a", "maxLength": 1, "$defs": {"a": TEXT}},
            "BOUND_NARROWED",
        ),
    ],
)
def test_reader_may_be_wider_but_not_narrower(wide: Any, narrow: Any, kind: str) -> None:
    assert kinds(parsed(wide), parsed(narrow)) == []
    assert kind in kinds(parsed(narrow), parsed(wide))


def test_property_with_a_default_may_become_required() -> None:
    optional = having(a=TEXT | {"default": ""})
    assert kinds(parsed(optional | {"required": ["a"]}), parsed(optional)) == []


def test_list_and_tuple_are_not_interchangeable() -> None:
    assert kinds(parsed({"items": [TEXT]}), parsed({"items": TEXT})) == ["ITEMS_KIND_CHANGED"]


def test_pattern_that_backtracks_exponentially_is_matched() -> None:
    reader = parsed({"patternProperties": {"^(a+)+$": False}} | CLOSED)
    writer = parsed(having(**{"a" * 100 + "!": TEXT}) | CLOSED)
    assert kinds(reader, writer) == ["PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"]


def chain(leaf: Any, count: int) -> ParsedSchema:
    """Return a schema whose expansion has `2**count` leaves."""
    links = [{"$ref": f"#/$defs/{n}"} for n in range(count + 1)]
    definitions = {str(n + 1): having(a=links[n], b=links[n]) for n in range(count)}
    return parsed(links[count] | {"$defs": definitions | {"0": leaf}})


def test_exponentially_branching_schema_gets_its_real_verdict() -> None:
    assert kinds(chain(NUMBER, 100), chain(WHOLE, 100)) == []
    assert kinds(chain(WHOLE, 100), chain(NUMBER, 100)) == ["TYPE_NARROWED"]


def test_long_chain_of_refs_exceeds_a_limit_instead_of_the_stack() -> None:
    assert kinds(chain(TEXT, 1500), chain(TEXT, 1500)) == ["TOO_COMPLEX"]


def test_large_union_can_be_extended() -> None:
    branches = [{"const": n} for n in range(1500)]
    assert kinds(parsed({"oneOf": [NULL, *branches]}), parsed({"oneOf": branches})) == []


def generated(random: Random, depth: int = 0) -> Any:
    def inner() -> Any:
        return generated(random, depth + 1) if random.random() < 0.9 else False

    def descending() -> Any:
        return inner() if random.random() < 0.8 else {"$ref": "#"}

    leaves = {
        "type": lambda: random.sample(["null", "integer", "number", "object", "array"], 2),
        "enum": lambda: random.sample([None, 0, 1, 1.5, "a", {}], 2),
        "minimum": lambda: random.choice([0, 1]),
        "required": lambda: [random.choice("ab")],
    }
    branches = {
        "properties": lambda: {random.choice("ab"): descending()},
        "patternProperties": lambda: {"^a": descending()},
        "additionalProperties": descending,
        "items": descending,
        "not": inner,
        "allOf": lambda: [inner(), inner()],
        "anyOf": lambda: [inner(), inner()],
    }
    makers = leaves | branches if depth < 2 else leaves
    return {key: makers[key]() for key in random.sample(list(makers), random.choice([1, 1, 2]))}


def test_compatible_reader_accepts_the_values_of_generated_writers() -> None:
    scalars = [None, 0, 1, 1.5, -1, "a", {}, []]
    values = scalars + [each for v in scalars for each in ([v], {"a": v}, {"b": v}, {"c": [v]})]
    values += [{"a": first, "b": second} for first in scalars for second in scalars[:3]]
    random = Random(1)
    cases = []
    for source in (generated(random) for _ in range(100)):
        validator = jsonschema.Draft7Validator(source)
        valid = {index for index, value in enumerate(values) if validator.is_valid(value)}
        cases.append((parsed(source), valid))
        assert kinds(parsed(source), cases[-1][0]) == []
    compatible_count = 0
    for reader, accepted in cases:
        for writer, written in cases:
            if not reader.incompatibilities(writer):
                compatible_count += 1
                assert written <= accepted, (reader.text, writer.text)
    assert compatible_count > 300


@pytest.mark.parametrize(
    ("reader", "writer", "is_allowed"),
    [
        (having(a=having(b=TEXT)), having(a=having()), True),
        (having() | CLOSED, having(a=TEXT), True),
        (having(a=TEXT) | {"required": ["a"]}, having(), False),
        (having(a=TEXT), having(a=WHOLE), False),
        (having(a=TEXT), {"allOf": [having(a=WHOLE), having(b=TEXT)]}, False),
        ({"additionalProperties": TEXT}, {"additionalProperties": WHOLE}, False),
    ],
)
def test_lenient_policy_allows_only_optional_properties_to_differ(reader, writer, is_allowed):
    assert parsed(reader).incompatibilities(parsed(writer))
    assert (not parsed(reader).incompatibilities(parsed(writer), lenient=True)) == is_allowed
