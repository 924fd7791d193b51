"""Compares minikafka's message schemas field by field with the JSON schemas in Kafka's jars."""

import json
import re
from functools import cache
from typing import Any
from zipfile import ZipFile

import pytest
from harness.third_party import apache

from minikafka.protocol.apis import (
    NEVER,
    UNSTABLE_VERSIONS,
    ApiKey,
    first_flexible,
    request_class,
    response_class,
    valid_versions,
)
from minikafka.protocol.catalogue import message_classes
from minikafka.protocol.schema import FOREVER, FRESH, fields_of
from minikafka.protocol.types import ZERO_UUID, Message

WITHOUT_CLASS = {"AbortedTxn"}
"""The transaction index reads its fixed-size entries with `struct`."""
OWN_TAGS_FROM = 7900
"""Tagged fields from this number on exist only in minikafka.

See docs/design/replication.md#stepping-aside.
"""

pytestmark = pytest.mark.skipif(
    apache.VERSION != apache.REFERENCE, reason="other releases of Kafka have other schemas"
)

Range = tuple[int, int]
NOWHERE = (1, 0)


def parse_schemas(texts: list[str]) -> list[dict[str, Any]]:
    schemas = (json.loads(re.sub(r"(?m)^\s*//.*$", "", text)) for text in texts)
    return [s for s in schemas if s["validVersions"] != "none" and s["name"] not in WITHOUT_CLASS]


@cache
def read_schemas() -> list[dict[str, Any]]:
    texts = []
    for jar in apache.home().glob("libs/kafka-*.jar"):
        if "streams" not in jar.name:  # That jar has the schemas of a client library.
            with ZipFile(jar) as files:
                names = [name for name in files.namelist() if name.endswith(".json")]
                texts += [files.read(name).decode() for name in names]
    assert texts, f"the jars in {apache.home()} contain no schemas"
    return parse_schemas(texts)


def version_range(text: str | None) -> Range:
    if text is None or text == "none":
        return NOWHERE
    if text.endswith("+"):
        return int(text[:-1]), FOREVER
    first, _, last = text.partition("-")
    return int(first), int(last or first)


def common(a: Range, b: Range) -> Range:
    both = max(a[0], b[0]), min(a[1], b[1])
    return both if both[0] <= both[1] else NOWHERE


def default_of(field: dict[str, Any], nullable: bool) -> Any:
    """Normalize a field's default. JSON null means no default, and the string "null" means null.

    Records fields have no default in Kafka. minikafka uses null if allowed, and otherwise no bytes.
    """
    given, kind = field.get("default"), field["type"]
    if given == "null" or (kind == "records" and nullable):
        return None
    if kind.startswith("[]") or kind[0].isupper():
        assert given is None
        return "fresh"
    if kind == "string":
        return given or ""
    if kind in ("bytes", "records"):
        return b""
    if kind == "uuid":
        return ZERO_UUID
    if kind == "bool":
        return str(given).lower() == "true"
    return float(given or 0) if kind == "float64" else int(str(given or 0), 0)


def theirs(fields: list[dict[str, Any]], commons: dict[str, Any], within: Range) -> list[Any]:
    out = []
    for field in fields:
        where = common(version_range(field.get("versions", field.get("taggedVersions"))), within)
        if where == NOWHERE:
            continue
        kind = field["type"]
        element = kind.removeprefix("[]")
        nested = field.get("fields", commons.get(element))
        tagged = common(version_range(field.get("taggedVersions")), where)
        nullable = common(version_range(field.get("nullableVersions")), where)
        out.append(
            (
                field["name"][0].lower() + field["name"][1:],
                "struct" if nested else element,
                kind.startswith("[]"),
                where,
                nullable,
                tagged,
                field["tag"] if tagged != NOWHERE else -1,
                bool(field.get("ignorable")),
                field.get("flexibleVersions") == "none",
                default_of(field, nullable != NOWHERE),
                theirs(nested, commons, where) if nested else [],
            )
        )
    return out


def ours(struct: type, within: Range) -> list[Any]:
    out = []
    for field in fields_of(struct):
        where = common((field.since, field.until), within)
        if where == NOWHERE or field.tag >= OWN_TAGS_FROM:
            continue
        nullable = field.nullable and not field.never_null
        tagged = common((field.tag_since, FOREVER), where) if field.tag >= 0 else NOWHERE
        is_fresh = field.default is FRESH or field.never_null
        out.append(
            (
                field.wire_name,
                "struct" if field.struct else field.type_name.lower(),
                field.is_array,
                where,
                common((field.null_since, FOREVER), where) if nullable else NOWHERE,
                tagged,
                field.tag if tagged != NOWHERE else -1,
                field.ignorable,
                field.never_flexible,
                "fresh" if is_fresh else field.default,
                ours(field.struct, where) if field.struct else [],
            )
        )
    return out


def assert_same(schema: dict[str, Any], cls: type[Message]) -> None:
    valid = version_range(schema["validVersions"])
    flexible = version_range(schema["flexibleVersions"])
    assert cls.versions == valid, cls
    assert cls.flexible == (NEVER if flexible == NOWHERE else flexible[0])
    assert cls.api_key == schema.get("apiKey", -1)
    commons = {part["name"]: part["fields"] for part in schema.get("commonStructs", ())}
    assert ours(cls, valid) == theirs(schema["fields"], commons, valid), cls


def test_schemas_match_kafka() -> None:
    classes = message_classes()
    for schema in read_schemas():
        assert_same(schema, classes[schema["name"]])


def test_every_schema_has_a_class_and_no_class_lacks_a_schema() -> None:
    assert {schema["name"] for schema in read_schemas()} == set(message_classes())


def test_api_table_matches_the_schemas() -> None:
    requests = {s["apiKey"]: s for s in read_schemas() if s["type"] == "request"}
    assert set(requests) == set(ApiKey)
    for key in ApiKey:
        schema = requests[key]
        name = re.sub("Request$", "", schema["name"])
        assert request_class(key).__name__ == f"{name}Request"
        assert response_class(key).__name__ == f"{name}Response"
        assert valid_versions(key) == request_class(key).versions == response_class(key).versions
        assert first_flexible(key) == request_class(key).flexible == response_class(key).flexible


def test_unstable_versions() -> None:
    unstable = {
        ApiKey(schema["apiKey"]): version_range(schema["validVersions"])[1]
        for schema in read_schemas()
        if schema["type"] == "request" and schema.get("latestVersionUnstable")
    }
    assert unstable == UNSTABLE_VERSIONS
