"""Checks that the default value of each Avro field matches the field's type."""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from minikafka.registry.formats import json_text
from minikafka.registry.formats.avro.reading import RECORD_TYPES, Node, type_name
from minikafka.registry.formats.limits import Budget
from minikafka.registry.formats.schema import InvalidSchemaError

_INTEGER_BOUNDS: Final = {"int": 2**31, "long": 2**63}
_ABSENT: Final = object()
_NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")


def check_defaults(fields: Iterable[Node], definitions: Mapping[str, Node]) -> None:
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
