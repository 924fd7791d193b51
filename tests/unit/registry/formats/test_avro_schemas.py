"""Avro schemas: the printed form, invalid schemas, references, resolution rules and limits."""

import json
from typing import Any

import pytest
from avro.compatibility import ReaderWriterCompatibilityChecker
from avro.errors import AvroException
from avro.schema import parse
from harness.schemas.avro_pairs import similar_pair

from minikafka.registry.formats.parsing import parse_schema
from minikafka.registry.formats.schema import (
    Dependency,
    InvalidSchemaError,
    ParsedSchema,
    SchemaTooLargeError,
)


def avro(schema: Any, *references: Any, **options: bool) -> ParsedSchema:
    dependencies = [Dependency(each["name"], json.dumps(each)) for each in references]
    return parse_schema("AVRO", json.dumps(schema), dependencies, **options)


def record(*fields: tuple[Any, ...], name: str = "R", **more: Any) -> dict[str, Any]:
    keys = ("name", "type", "default", "aliases")
    listed = [dict(zip(keys, field, strict=False)) for field in fields]
    return {"type": "record", "name": name, **more, "fields": listed}


def enum(symbols: str, **more: Any) -> dict[str, Any]:
    return {"type": "enum", "name": "E", "symbols": list(symbols), **more}


def fixed(size: Any, name: str = "F", **more: Any) -> dict[str, Any]:
    return {"type": "fixed", "name": name, "size": size, **more}


@pytest.mark.parametrize(
    ("text", "printed"),
    [
        ('{ "type": "string" } // a comment', '"string"'),
        ('{"logicalType": "unknown", "type": "int"}', '{"type":"int","logicalType":"unknown"}'),
        (
            '{"x": 1e10, "size": 1, "doc": "é // \\u001f", "name": "a.F", "type": "fixed"}',
            '{"type":"fixed","name":"F","namespace":"a","doc":"é // \\u001F","size":1,"x":1.0E10}',
        ),
        (
            json.dumps(record(("f", fixed(1, namespace="a")), ("g", "a.F"), namespace="a")),
            '{"type":"record","name":"R","namespace":"a","fields":[{"name":"f","type":'
            '{"type":"fixed","name":"F","size":1}},{"name":"g","type":"F"}]}',
        ),
        (
            json.dumps(record(("f", fixed(1, namespace="")), name="a.R")),
            '{"type":"record","name":"R","namespace":"a","fields":[{"name":"f","type":'
            '{"type":"fixed","name":"F","namespace":"","size":1}}]}',
        ),
    ],
)
def test_schema_is_printed_as_java_prints_it(text: str, printed: str) -> None:
    assert parse_schema("AVRO", text).text == printed
    assert parse_schema("AVRO", printed).text == printed


def test_normalization_sorts_properties_and_aliases_but_not_fields() -> None:
    first = record(("b", "int"), ("a", "int"), aliases=["X", "Y"], p={"k": 1, "l": 2}, q=1)
    second = record(("b", "int"), ("a", "int"), q=1, p={"l": 2, "k": 1}, aliases=["Y", "X"])
    assert avro(first).text != avro(second).text
    assert avro(first).text == avro(second, normalize=True).text


@pytest.mark.parametrize(
    ("schema", "reason"),
    [
        (7, "not an Avro type"),
        ({"type": "nothing"}, "'nothing' is undefined"),
        ({"type": {"type": "int"}}, '"type" must be a string'),
        ({"type": "array"}, '"items" is missing'),
        (["int", "int"], "'int' twice"),
        ([fixed(1), "F"], "'F' twice"),
        (["int", ["long"]], "cannot contain other unions"),
        (record(("a", "int"), ("a", "long")), "field 'a' twice"),
        (record(("a-b", "int")), "'a-b' is invalid"),
        (record(name="1st"), "'1st' is invalid"),
        (record(name="int"), "cannot have the name"),
        (record(("a", fixed(1)), ("b", fixed(1))), "defined twice"),
        (record(name="a.b-c"), "'b-c' is invalid"),
        (record(namespace="a b"), "'a b' is invalid"),
        (record(aliases="A"), '"aliases" must be an array'),
        (enum("AA"), "symbol 'A' twice"),
        (enum("A", default="B"), "not one of its symbols"),
        (fixed(-1), "is negative"),
        (record() | {"fields": [{"name": "a", "type": "int", "order": "up"}]}, "order 'up'"),
        (fixed(True), "must be an integer"),
    ],
)
def test_invalid_schema_is_refused_with_the_reason(schema: Any, reason: str) -> None:
    with pytest.raises(InvalidSchemaError, match=reason):
        avro(schema)


@pytest.mark.parametrize(
    ("kind", "default"),
    [("int", "1"), ("int", 2**31), (["null", "int"], "null"), (record(("b", "int"), name="S"), {})],
)
def test_default_of_another_type_is_refused_only_with_normalize(kind: Any, default: Any) -> None:
    schema = record(("a", kind, default))
    assert json.loads(avro(schema).text) == schema
    with pytest.raises(InvalidSchemaError, match="not a value of its type"):
        avro(schema, normalize=True)


def test_default_may_match_any_branch_of_a_union() -> None:
    assert '"default":null' in avro(record(("a", ["string", "null"], None)), normalize=True).text


def test_namespace_may_contain_hyphens() -> None:
    assert '"namespace":"my-db.shop"' in avro(record(name="my-db.shop.R")).text


def test_stored_schema_may_have_mistakes_that_other_registries_accept() -> None:
    stored = avro(record(("a", "int", "1"), ("b-c", "int")), normalize=True, strict=False)
    assert avro(record(("a", "long"))).incompatibilities(stored) == []


@pytest.mark.parametrize(
    ("reader", "writer", "reason"),
    [
        ("double", "int", None),
        ("bytes", "string", None),
        ("int", "long", "TYPE_MISMATCH: The reader's int cannot read the writer's long"),
        ({"type": "int", "logicalType": "date"}, "int", None),
        ({"type": "map", "values": "int"}, {"type": "map", "values": "long"}, "TYPE_MISMATCH"),
        (["null", "long"], "int", None),
        ("int", ["null", "int"], "TYPE_MISMATCH"),
        (["null", "int"], ["int", "string"], "MISSING_UNION_BRANCH"),
        (["null", record(("tip", "int"))], record(), "field 'tip'"),
        (record(("a", "int", 0)), record(("b", "int")), None),
        (record(("a", record(("b", "int"), name="S"))), record(("a", record(name="S"))), "/a/b"),
        (record(("a", "int", 0, ["b"])), record(("b", "string")), "TYPE_MISMATCH"),
        (record(name="a.R"), record(name="b.R"), None),
        (record(name="S"), record(), "NAME_MISMATCH"),
        (record(name="a.S", aliases=["R"]), record(name="a.R"), None),
        (record(("n", ["null", "R"])), record(("n", ["null", "R"])), None),
        (enum("A"), enum("AÜ"), "lacks Ü"),
        (enum("A", default="A"), enum("AB"), None),
        (fixed(1), fixed(2), "FIXED_SIZE_MISMATCH"),
    ],
)
def test_resolution_rule(reader: Any, writer: Any, reason: str | None) -> None:
    reasons = avro(reader).incompatibilities(avro(writer))
    assert any(reason in each for each in reasons) if reason else reasons == []


def test_referenced_types_are_printed_by_name_unless_resolved() -> None:
    money = record(("currency", "E"), name="shop.Money")
    schema = avro(["shop.Money", {"type": "array", "items": "E"}], enum("A"), money)
    assert schema.text == '["shop.Money",{"type":"array","items":"E"}]'
    resolved = parse_schema("AVRO", schema.formatted("resolved"))
    assert resolved.incompatibilities(schema) == []


def test_change_inside_a_reference_is_found() -> None:
    old, new = avro(["R"], record()), avro(["R"], record(("added", "int")))
    assert any("'added'" in reason for reason in new.incompatibilities(old))


def test_references_may_repeat_a_definition_but_not_contradict_it() -> None:
    left, right = record(("f", fixed(1)), name="L"), record(("f", fixed(1)))
    assert avro(["L", "R"], left, right).text == '["L","R"]'
    with pytest.raises(InvalidSchemaError, match=r"reference 'R'.*'F' differently"):
        avro(["L", "R"], left, record(("f", fixed(2))))


def doubling(leaf: str, count: int) -> Any:
    """Return a schema whose expansion has `2**count` leaves."""
    schema = record(("leaf", leaf), name="T0")
    for level in range(1, count):
        schema = record(("a", schema), ("b", f"T{level - 1}"), name=f"T{level}")
    return schema


def test_exponentially_branching_schema_gets_its_real_verdict() -> None:
    narrow, wide = avro(doubling("int", 40)), avro(doubling("long", 40))
    assert wide.incompatibilities(narrow) == []
    assert [each.partition(":")[0] for each in narrow.incompatibilities(wide)] == ["TYPE_MISMATCH"]


def test_long_chain_of_references_exceeds_a_limit_instead_of_the_stack() -> None:
    chain = [record(name="T0"), *(record(("n", f"T{n}"), name=f"T{n + 1}") for n in range(900))]
    schema = avro("T900", *chain)
    assert "TOO_COMPLEX" in schema.incompatibilities(avro("T900", *chain))[0]
    with pytest.raises(SchemaTooLargeError):
        schema.formatted("resolved")


def test_record_with_too_many_fields_is_refused() -> None:
    with pytest.raises(SchemaTooLargeError, match="10,000 fields"):
        avro(record(*((f"f{n}", "int") for n in range(10_001))))


def test_large_union_can_be_extended() -> None:
    events = [record(name=f"E{n}") for n in range(1500)]
    assert avro(["null", *events]).incompatibilities(avro(events)) == []


def test_normalization_sorts_aliases_by_their_full_names() -> None:
    assert '["A","B"]' in avro(record(name="z.R", aliases=["B", "z.A"]), normalize=True).text


def test_references_may_document_a_shared_type_differently() -> None:
    def holder(name: str) -> Any:
        shared = record(("e", ["null", enum("A", doc=name)]), name="Shared", doc=name)
        return record(("f", shared), name=name)

    assert avro(["L", "R"], holder("L"), holder("R")).text == '["L","R"]'


def test_definition_is_moved_to_the_first_use_of_its_type() -> None:
    late = avro(record(("a", ["null", "E"]), ("b", enum("A")), namespace="n"))
    early = avro(record(("a", ["null", enum("A")]), ("b", "E"), namespace="n"))
    assert (late.text, late.incompatibilities(early)) == (early.text, [])


@pytest.mark.filterwarnings("ignore::avro.errors.IgnoredLogicalType")
def test_verdicts_agree_with_apaches_library() -> None:
    verdicts = []
    for seed in range(300):
        texts = [t.replace(r"\u00e9", "e").replace(r"\u00dc", "U") for t in similar_pair(seed)]
        try:
            reader, writer = (parse_schema("AVRO", text) for text in texts)
            theirs = ReaderWriterCompatibilityChecker().get_compatibility(*map(parse, texts))
        except InvalidSchemaError, AvroException:
            continue
        # The library does not qualify a type's alias with its namespace.
        if "name_mismatch" not in str(theirs.incompatibilities):
            verdicts.append(theirs.compatibility.name == "compatible")
            assert verdicts[-1] == (not reader.incompatibilities(writer)), texts
    assert min(verdicts.count(True), verdicts.count(False)) > 30
