"""Converts between Avro data and plain JSON, without losing information in either direction.

Decimals, dates, times and UUIDs become JSON strings. Bytes become a string if they are printable
text, and `{"base64": "…"}` otherwise. A union's value is written without the name of its branch,
unless it would then be read back as a different branch. In that case the name is added as in Avro's
JSON encoding, such as `{"long": 5}`. That form is always accepted as input.
"""

from __future__ import annotations

import json
import math
import struct
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping, Sequence
from datetime import date, datetime, time
from decimal import Decimal, InvalidOperation
from typing import Any, Final
from uuid import UUID

from minikafka_client.schema_registry.avro import value_decoder, value_encoder
from minikafka_client.schema_registry.avro_logical import from_underlying, to_underlying
from minikafka_client.schema_registry.avro_reading import Resolution
from minikafka_client.schema_registry.avro_types import AvroType, parse
from minikafka_client.schema_registry.avro_writing import Checks
from minikafka_client.schema_registry.schemas import ResolvedSchema

_FLOAT: Final = struct.Struct("<f")
_NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")
_EMPTY: Final = {"boolean": False, "int": 0, "long": 0, "float": 0.0, "double": 0.0, "string": ""}
_REASONS_CHARACTERS: Final = 500
"""The maximum length of the message that says why no branch of a union fits a value. Without a
limit, the message can double in length at each level of nesting.
"""


class AvroFormat:
    """Converts between JSON text and the binary data of one Avro schema."""

    messages: Sequence[str] = ()

    def __init__(self, schema: ResolvedSchema) -> None:
        root = self._root = parse(schema)
        resolution = Resolution(lambda union, _: len(_branches(union)) > 1)
        self._decode = value_decoder(root, root, resolution, validate=True)
        self._encode = value_encoder(root, validate=True)
        self._checks = Checks()
        # The key holds the id of a value, and the entry keeps that value alive.
        self._chosen: dict[tuple[AvroType, int], tuple[Any, tuple[str, Any] | str]] = {}

    def to_json(self, payload: bytes) -> str:
        try:
            return json.dumps(self._plain(self._root, self._decode(payload)), ensure_ascii=False)
        finally:
            self._chosen.clear()

    def from_json(self, text: str, message: str | None) -> bytes:
        try:
            return self._encode(self._typed(self._root, json.loads(text, parse_float=Decimal)))
        finally:
            self._chosen.clear()

    def message_of(self, payload: bytes) -> None:
        return None

    def example(self, message: str | None) -> object:
        return _example(self._root, set())

    def _plain(self, of: AvroType, value: Any) -> Any:
        """Convert a decoded Avro value to a JSON value."""
        if value is None:
            return None
        match of.kind:
            case "record":
                return {each.name: self._plain(each.type, value[each.name]) for each in of.fields}
            case "array":
                return [self._plain(of.members[0], each) for each in value]
            case "map":
                return {key: self._plain(of.members[0], each) for key, each in value.items()}
            case "union":
                return self._plain_branch(of, value)
            case _:
                return _plain_scalar(of, value)

    def _plain_branch(self, union: AvroType, value: Any) -> Any:
        if len(branches := _branches(union)) == 1:
            return self._plain(branches[0], value)
        name, inner = value
        plain = self._plain(next(each for each in union.members if each.name == name), inner)
        try:
            is_clear = self._typed_branch(union, plain)[0] == name
        except ValueError:
            is_clear = False
        return plain if is_clear else {name: plain}

    def _typed(self, of: AvroType, value: Any) -> Any:
        """Convert a JSON value to the Python value that the SDK's serializer expects.

        A value of the wrong type is returned unchanged, and the serializer then rejects it.
        """
        match of.kind, value:
            case "record", dict():
                return self._typed_record(of, value)
            case "array", list():
                return [self._typed(of.members[0], each) for each in value]
            case "map", dict():
                return {key: self._typed(of.members[0], each) for key, each in value.items()}
            case "union", _:
                return self._typed_branch(of, value)
            case _:
                return _typed_scalar(of, value)

    def _typed_record(self, of: AvroType, value: dict[str, Any]) -> dict[str, Any]:
        types = {name: each.type for each in of.fields for name in each.names}
        # The serializer would drop a misspelled field and write the default instead.
        if unknown := value.keys() - types.keys():
            raise ValueError(f"{of.name} has no field {min(unknown)}")
        typed = {}
        for name, each in value.items():
            try:
                typed[name] = self._typed(types[name], each)
            except ValueError as error:
                raise ValueError(f"{of.name}.{name}: {error}") from None
        return typed

    def _typed_branch(self, union: AvroType, value: Any) -> tuple[str, Any]:
        """Choose the branch of `union` that best fits a JSON value. Return the name of that branch,
        and the value converted to the branch's type.

        Each enclosing union converts a nested value once per branch. The outcome is kept for the
        current document, because the time would otherwise grow exponentially with the depth.
        """
        if not isinstance(value, dict | list):
            return self._best_branch(union, value)
        if (key := (union, id(value))) not in self._chosen:
            try:
                self._chosen[key] = value, self._best_branch(union, value)
            except ValueError as error:
                self._chosen[key] = value, str(error)[:_REASONS_CHARACTERS]
        if isinstance(outcome := self._chosen[key][1], str):
            raise ValueError(outcome)  # The string is the reason for the failure.
        return outcome

    def _best_branch(self, union: AvroType, value: Any) -> tuple[str, Any]:
        if value is None and any(each.kind == "null" for each in union.members):
            return "null", None
        branches = _branches(union)
        candidates = [(each, value) for each in branches]
        if isinstance(value, dict) and len(value) == 1:
            named = [(each, value[each.name]) for each in branches if each.name in value]
            # With a single branch, `to_json` never writes the name, so the plain reading wins.
            candidates = named + candidates if len(branches) > 1 else candidates + named
        fitting, reasons = [], []
        for branch, inner in candidates:
            losses: list[int] = []
            try:
                self._checks.of(branch)(typed := self._typed(branch, inner), losses)
            except ValueError as error:
                reasons.append(str(error))
                continue
            if not losses or inner is not value:
                return branch.name, typed
            fitting.append((sum(losses), (branch.name, typed)))
        if not fitting:
            raise ValueError("; ".join(reasons) or "expected null")
        return min(fitting, key=lambda each: each[0])[1]


def _branches(union: AvroType) -> list[AvroType]:
    return [each for each in union.members if each.kind != "null"]


def _plain_scalar(of: AvroType, value: Any) -> Any:
    match value:
        case str() | int():
            return value
        case float() if not math.isfinite(value):
            return json.dumps(value)
        case float():
            return _shortest_float(value) if of.kind == "float" else value
        case bytes():
            text = value.decode(errors="surrogateescape")
            return text if text.isprintable() else {"base64": b64encode(value).decode()}
        case Decimal():
            return f"{value:f}"
        case date() | time() | UUID():
            return str(value)
        case _:
            convert = to_underlying(of)
            return str(value) if convert is None else _plain_scalar(of, convert(value))


def _shortest_float(value: float) -> float:
    """Return a single-precision number with as few digits as are needed to identify it.

    For example, 0.10000000149011612 becomes 0.1.
    """
    for digits in (6, 7, 8, 9):
        short = float(f"{value:.{digits}g}")
        if abs(short) < 3.4e38 and _FLOAT.pack(short) == _FLOAT.pack(value):
            return short
    return value


def _typed_scalar(of: AvroType, value: Any) -> Any:
    logical = (of.logical_type or "") if to_underlying(of) else ""
    if logical == "decimal" and type(value) in (str, int, float, Decimal):
        try:
            return Decimal(str(value))
        except InvalidOperation:
            raise ValueError(f"{value!r:.80} is not a decimal number") from None
    if isinstance(value, str) and (parser := _TIME_PARSERS.get(logical.rsplit("-", 1)[0])):
        return parser(value)
    match of.kind, value:
        case "bytes" | "fixed", str():
            return UUID(value).bytes if logical == "uuid" else value.encode()
        case "bytes" | "fixed", {"base64": str(text)} if len(value) == 1:
            return b64decode(text, validate=True)
        case "float" | "double", str() if value in _NOT_FINITE:
            return float(value)
        case _:
            return float(value) if isinstance(value, Decimal) else value


def _instant(text: str) -> datetime:
    if (parsed := datetime.fromisoformat(text)).tzinfo is None:
        raise ValueError(f"the time {text} has no time zone; append one, such as Z or +01:00")
    return parsed


_TIME_PARSERS: Final[Mapping[str, Callable[[str], object]]] = {
    "date": date.fromisoformat,
    "time": time.fromisoformat,
    "timestamp": _instant,
    "local-timestamp": datetime.fromisoformat,
}
"""The parser of each logical type for dates and times, by the type's name without its unit."""


def _example(of: AvroType, expanded: set[AvroType]) -> object:
    """Return an example JSON value for an Avro type.

    A record type shows its fields only the first time that it occurs, and is `{}` after that. This
    keeps the example of a recursive type finite.
    """
    match of.kind:
        case "record" if of not in expanded:
            expanded.add(of)
            return {each.name: _example(each.type, expanded) for each in of.fields}
        case "record" | "map":
            return {}
        case "array":
            return []
        case "union":
            return _example(of.members[0], expanded) if of.members else None
        case "enum":
            return of.attributes["symbols"][0]
        case "null":
            return None
        case _:
            empty = _EMPTY.get(of.kind, bytes(min(of.attributes.get("size", 0), 64)))
            convert = from_underlying(of)
            return _plain_scalar(of, empty if convert is None else convert(empty))
