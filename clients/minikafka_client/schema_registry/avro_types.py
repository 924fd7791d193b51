"""Parses an Avro schema and its references into a graph of types (Avro 1.12).

The parser accepts what the specification and Java's parser accept, which is more than fastavro
does. An invalid logical type is ignored, and a default is validated only when it is used.

The SDK does not use Apache's `avro` package, which is pure Python and slower than fastavro, and
lacks fastavro's notation for choosing a union's branch.
"""

import json
import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import count
from typing import Any, Final

from minikafka_client.schema_registry.schemas import ResolvedSchema

PRIMITIVES: Final = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
NAMED: Final = ("record", "enum", "fixed")
EXPANDED_VALUES_MAX: Final = 1_000_000
"""The maximum number of values that one record type or default stands for. A few types that each
use the previous one twice would otherwise stand for billions.
"""
SCALE_MAX: Final = 16_383
"""The largest scale of a decimal. It is that of PostgreSQL's NUMERIC type."""


@dataclass(eq=False)
class AvroType:
    """An Avro type. Each named type has one instance, so a recursive schema forms a cycle."""

    kind: str
    """The name of a primitive type, or one of "record", "enum", "fixed", "array", "map" and
    "union".
    """
    name: str
    """The full name of a named type, or the value of `kind` for any other type. This name
    identifies a branch of a union.
    """
    attributes: Mapping[str, Any] = field(default_factory=dict)
    """The type's JSON declaration."""
    members: list[AvroType] = field(default_factory=list)
    """The types that this type contains: the branches of a union, the item type of an array, or the
    value type of a map.
    """
    fields: list[Field] = field(default_factory=list)
    expanded_count: int = 1
    """The number of values in this type, including the fields of nested records. A union, an array
    or a map counts as one value, because the payload determines its contents.
    """

    @property
    def logical_type(self) -> str | None:
        """The name of this Avro type's logical type, or None if it has none or declares an invalid
        decimal.
        """
        name = self.attributes.get("logicalType")
        if not isinstance(name, str) or (name == "decimal" and not self._is_valid_decimal()):
            return None
        return name

    def _is_valid_decimal(self) -> bool:
        precision, scale = self.attributes.get("precision"), self.attributes.get("scale", 0)
        if type(precision) is not int or type(scale) is not int:
            return False
        bits = 8 * self.attributes["size"] - 1 if self.kind == "fixed" else math.inf
        return 0 <= scale <= precision and 0 < precision <= bits * math.log10(2)


@dataclass(eq=False)
class Field:
    """A field of an Avro record type."""

    name: str
    type: AvroType
    attributes: Mapping[str, Any]

    @property
    def names(self) -> list[str]:
        """The name of the Avro field, followed by its aliases."""
        return [self.name, *self.attributes.get("aliases", ())]

    def default(self) -> Any:
        """Return the field's default value, without converting logical types.

        For a union, return the pair (branch name, value). Raise ValueError if there is no default
        or if it does not match the field's type or is too large.
        """
        return _default(self, count(1))


def parse(resolved: ResolvedSchema) -> AvroType:
    """Parse an Avro schema and the schemas that it refers to, and return its top-level type.

    Raise ValueError, KeyError or TypeError if a declaration is malformed, and ValueError if a type
    exceeds `EXPANDED_VALUES_MAX` or `SCALE_MAX`.
    """
    named: dict[str, AvroType] = {}
    for each in resolved.references.values():
        _parse(json.loads(each.text), "", named, set())
    return _parse(json.loads(resolved.schema.text), "", named, set())


def full_name(declaration: Mapping[str, Any], enclosing_namespace: str) -> str:
    """Return the name of a record, enum or fixed type, including its namespace."""
    name, namespace = str(declaration["name"]), declaration.get("namespace")
    namespace = enclosing_namespace if namespace is None else namespace
    return f"{namespace}.{name}" if namespace and "." not in name else name.removeprefix(".")


def _parse(node: Any, namespace: str, named: dict[str, AvroType], declared: set[str]) -> AvroType:
    """Parse the JSON declaration of one Avro type, and add the named types that it defines to
    `named`.

    `declared` holds the names defined so far in the current schema, to detect duplicates. It
    excludes referenced schemas, because several of those may define the same type.
    """
    if isinstance(node, list):
        branches = [_parse(each, namespace, named, declared) for each in node]
        return AvroType("union", "union", members=branches)
    attributes = node if isinstance(node, dict) else {"type": node}
    kind = "record" if attributes["type"] == "error" else attributes["type"]
    if kind in PRIMITIVES:
        return _within_limits(AvroType(kind, kind, attributes))
    if kind in ("array", "map") and isinstance(node, dict):
        inner = _parse(node["items" if kind == "array" else "values"], namespace, named, declared)
        return AvroType(kind, kind, attributes, [inner])
    if kind not in NAMED or not isinstance(node, dict):
        for name in (full_name({"name": kind}, namespace), str(kind)):
            if name in named:
                return named[name]
        raise ValueError(f"unknown type {kind}")
    name = full_name(attributes, namespace)
    if name in declared:
        raise ValueError(f"{name} is declared twice")
    declared.add(name)
    parsed = named[name] = AvroType(kind, name, attributes)
    for each in attributes.get("fields", ()) if kind == "record" else ():
        inner = _parse(each["type"], name.rpartition(".")[0], named, declared)
        parsed.fields.append(Field(each["name"], inner, each))
    parsed.expanded_count += sum(each.type.expanded_count for each in parsed.fields)
    return _within_limits(parsed)


def _within_limits(of: AvroType) -> AvroType:
    if of.expanded_count > EXPANDED_VALUES_MAX:
        raise ValueError(f"the record {of.name} expands to more than {EXPANDED_VALUES_MAX} values")
    is_decimal = of.kind in ("bytes", "fixed") and of.logical_type == "decimal"
    if is_decimal and (scale := of.attributes.get("scale", 0)) > SCALE_MAX:
        raise ValueError(f"a decimal has the scale {scale}, but the limit is {SCALE_MAX}")
    return of


def _default(of: Field, counter: Iterator[int]) -> Any:
    if "default" not in of.attributes:
        raise ValueError(f"the field is missing: there is no value and no default for {of.name}")
    return _from_json(of.type, of.attributes["default"], counter)


class _DefaultTooLargeError(ValueError):
    """A default stands for too many values, so no other branch of a union is tried."""


def _from_json(of: AvroType, value: Any, counter: Iterator[int]) -> Any:
    """Convert a part of a default. `counter` counts the values of the whole default."""
    if next(counter) > EXPANDED_VALUES_MAX:
        raise _DefaultTooLargeError(f"a default expands to more than {EXPANDED_VALUES_MAX} values")
    match of.kind, value:
        case "union", _:
            return _first_branch(of, value, counter)
        case ("null", None) | ("boolean", bool()) | ("string", str()):
            return value
        case "int" | "long", int() if not isinstance(value, bool):
            return value
        case "float" | "double", int() | float() | str() if not isinstance(value, bool):
            return float(value)  # A string default is "NaN" or "Infinity".
        case "enum", str() if value in of.attributes["symbols"]:
            return value
        case "bytes" | "fixed", str() if len(value) == of.attributes.get("size", len(value)):
            return value.encode("latin-1")
        case "array", list():
            return [_from_json(of.members[0], each, counter) for each in value]
        case "map", dict():
            return {key: _from_json(of.members[0], each, counter) for key, each in value.items()}
        case "record", dict():
            return {
                each.name: _from_json(each.type, value[each.name], counter)
                if each.name in value
                else _default(each, counter)
                for each in of.fields
            }
        case _:
            raise ValueError(f"the default {value!r} is not a valid {of.name}")


def _first_branch(union: AvroType, value: Any, counter: Iterator[int]) -> tuple[str, Any]:
    reasons = []
    for branch in union.members:
        try:
            return branch.name, _from_json(branch, value, counter)
        except _DefaultTooLargeError:
            raise
        except ValueError as error:
            reasons.append(str(error))
    raise ValueError("; ".join(reasons))
