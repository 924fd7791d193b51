"""Parses an Avro schema together with its references."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from minikafka.registry.formats import json_text
from minikafka.registry.formats.avro.printing import print_schema
from minikafka.registry.formats.avro.reading import RECORD_TYPES, Node, SchemaReader, type_name
from minikafka.registry.formats.avro.resolution import Resolution
from minikafka.registry.formats.limits import Budget, bounded_reasons, bounded_recursion
from minikafka.registry.formats.schema import (
    Dependency,
    InvalidSchemaError,
    ParsedSchema,
    inside,
    type_changed,
)

_INTEGER_BOUNDS: Final = {"int": 2**31, "long": 2**63}
_ABSENT: Final = sentinel("_ABSENT")
_NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")


@dataclass(frozen=True, eq=False, repr=False)
class AvroSchema:
    schema_type = "AVRO"
    text: str
    root: Node
    definitions: Mapping[str, Node]

    def formatted(self, format: str) -> str:
        if format != "resolved":
            return self.text
        with bounded_recursion():
            return print_schema(self.root, inlined=self.definitions)

    def incompatibilities(self, writer: ParsedSchema, *, lenient: bool = False) -> list[str]:
        if not isinstance(writer, AvroSchema):
            return [type_changed(self, writer)]
        resolution = Resolution(self.definitions, writer.definitions)
        return bounded_reasons(lambda: resolution.failures(self.root, writer.root))


def parse(
    text: str, dependencies: Sequence[Dependency], *, normalize: bool, strict: bool
) -> ParsedSchema:
    definitions: dict[str, Node] = {}
    for dependency in dependencies:
        with inside(dependency):
            SchemaReader(definitions, normalize=normalize, strict=False).read(dependency.text)
    reader = SchemaReader(definitions, normalize=normalize, strict=strict)
    root = reader.read(text)
    # Confluent's registry checks defaults only when it normalizes, so many schemas have wrong ones.
    if strict and normalize:
        _check_defaults(reader.fields, definitions)
    # Like Java, this moves a definition to the type's first use, where every parser accepts it.
    printed = print_schema(root, inlined={name: definitions[name] for name in reader.used_early})
    if reader.used_early:  # The stored text is nested more deeply, and must be valid too.
        json_text.load(printed)
    return AvroSchema(printed, root, definitions)


def _check_defaults(fields: Iterable[Node], definitions: Mapping[str, Node]) -> None:
    budget = Budget()

    def fits_field(value: Any, field: Node) -> bool:
        is_real = type_name(field["type"]) in ("float", "double")
        return (is_real and value in _NOT_FINITE) or fits(value, field["type"])

    def fits(value: Any, node: Node) -> bool:
        with budget.nested():
            if isinstance(node, list):
                return any(fits(value, branch) for branch in node)
            if isinstance(node, str):
                node = definitions.get(node, {"type": node})
            if node["type"] == "array":
                return isinstance(value, list) and all(fits(v, node["items"]) for v in value)
            if node["type"] == "map":
                return isinstance(value, dict) and all(
                    fits(item, node["values"]) for item in value.values()
                )
            if node["type"] in RECORD_TYPES:
                budget.spend(len(node["fields"]))
                return isinstance(value, dict) and all(
                    fits_field(value.get(field["name"], field.get("default", _ABSENT)), field)
                    for field in node["fields"]
                )
            return _fits_scalar(value, node["type"])

    for field in fields:
        if "default" in field and not fits_field(field["default"], field):
            raise InvalidSchemaError(
                f"The default {json_text.dump(field['default'])} of the field {field['name']!r} "
                f"is not a value of its type, {type_name(field['type'])}."
            )


def _fits_scalar(value: Any, kind: str) -> bool:
    if kind == "null":
        return value is None
    if kind == "boolean":
        return isinstance(value, bool)
    if bound := _INTEGER_BOUNDS.get(kind):
        return type(value) is int and -bound <= value < bound
    if kind in ("float", "double"):
        return type(value) in (int, json_text.Real)
    return isinstance(value, str)
