"""The limits and errors that all schema formats share, and the late import of their libraries."""

import subprocess
import sys

import pytest

from minikafka.registry.formats.limits import MAX_DEPTH, MAX_SCHEMA_BYTES, MAX_STEP_COUNT, Budget
from minikafka.registry.formats.parsing import SCHEMA_TYPES, parse_schema
from minikafka.registry.formats.schema import Dependency, InvalidSchemaError, SchemaTooLargeError

SMALLEST = {"AVRO": '"int"', "JSON": "{}", "PROTOBUF": 'syntax = "proto3";'}


@pytest.mark.parametrize("schema_type", SCHEMA_TYPES)
@pytest.mark.parametrize(
    "text",
    ["", "{", "\0", "\ud800", '{"type": "int", "x": NaN}', "9" * 5000, "1e999", '"\\' * 100_000],
    ids=range(8),
)
def test_malformed_text_is_refused_with_a_short_reason(schema_type: str, text: str) -> None:
    with pytest.raises(InvalidSchemaError) as error:
        parse_schema(schema_type, text)
    assert 10 < len(str(error.value).encode()) < 2000


@pytest.mark.parametrize("schema_type", SCHEMA_TYPES)
def test_size_and_depth_are_limited(schema_type: str) -> None:
    text = SMALLEST[schema_type]
    with pytest.raises(SchemaTooLargeError, match="limit is 1,000,000"):
        parse_schema(schema_type, text + " " * MAX_SCHEMA_BYTES)
    with pytest.raises(SchemaTooLargeError, match="128 levels"):
        parse_schema(schema_type, "[" * 100_000)
    with pytest.raises(SchemaTooLargeError, match="1,001 other schemas"):
        parse_schema(schema_type, text, [Dependency(str(n), text) for n in range(1001)])
    with pytest.raises(SchemaTooLargeError, match="and its references"):
        parse_schema(schema_type, text, [Dependency(str(n), " " * 900_000) for n in range(5)])


@pytest.mark.parametrize(
    ("schema_type", "opening", "leaf"),
    [
        ("AVRO", '{"type":"array","items":', '{"type":"int"}'),
        ("JSON", '{"items":', '{"type":"null"}'),
        ("JSON", '{"contains":', '{"type":"null"}'),
    ],
)
def test_deepest_schema_can_be_compared(schema_type: str, opening: str, leaf: str) -> None:
    text = opening * (MAX_DEPTH - 1) + leaf + "}" * (MAX_DEPTH - 1)
    assert parse_schema(schema_type, text).incompatibilities(parse_schema(schema_type, text)) == []


def test_work_is_limited() -> None:
    budget = Budget()
    budget.spend(MAX_STEP_COUNT)
    with pytest.raises(SchemaTooLargeError, match="500,000 steps"):
        budget.spend()


def test_unknown_type_is_refused() -> None:
    with pytest.raises(InvalidSchemaError, match="'XML' is unknown"):
        parse_schema("XML", "<a/>")


def test_schemas_of_different_types_are_incompatible() -> None:
    schemas = [parse_schema(schema_type, text) for schema_type, text in SMALLEST.items()]
    for reader, writer in zip(schemas, schemas[1:] + schemas[:1], strict=True):
        assert "SCHEMA_TYPE_CHANGED" in reader.incompatibilities(writer)[0]


def test_avro_works_without_the_libraries_of_the_other_formats() -> None:
    program = """if True:
        import sys
        sys.modules.update(dict.fromkeys(["avro", "jsonschema", "grpc_tools", "google"]))
        from minikafka.registry.formats.parsing import parse_schema
        print(parse_schema("AVRO", '{"type": "int"}').text)
        parse_schema("JSON", "{}")
    """
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert result.stdout == '"int"\n'
    assert "the registry needs the extra minikafka[registry]" in result.stderr


@pytest.mark.parametrize(
    ("schema_type", "template"),
    [("AVRO", '{"type": "fixed", "size": 1, "name": "%s"}'), ("PROTOBUF", "message %s {}")],
)
def test_length_of_names_is_limited(schema_type: str, template: str) -> None:
    parse_schema(schema_type, template % ("N" * 500))
    with pytest.raises(SchemaTooLargeError, match="more than 500 characters"):
        parse_schema(schema_type, template % ("N" * 501))
