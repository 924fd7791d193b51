"""Converts JSON values to the Python values that the SDK's Avro serializer expects.

The JSON is either plain, as `avro.py` prints it, or in Avro's standard JSON encoding. A reader is
used for one document.
"""

import re
from base64 import b64decode
from collections.abc import Callable, Mapping
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal, InvalidOperation
from types import NoneType
from typing import Any, Final

from minikafka.operations.schema_codecs.json_input import (
    NOT_FINITE,
    mismatch,
    nearest_float,
    quoted,
)
from minikafka_client.schema_registry.avro_logical import from_underlying, to_underlying
from minikafka_client.schema_registry.avro_types import AvroType
from minikafka_client.schema_registry.avro_writing import Checks

_JSON_TYPES: Final[Mapping[str, tuple[type, ...]]] = {
    "null": (NoneType,),
    "boolean": (bool,),
    "int": (int,),
    "long": (int,),
    "float": (int, float),
    "double": (int, float),
    "string": (str,),
    "enum": (str,),
}
"""The JSON values that each Avro type takes without a conversion."""
_REASONS_CHARACTERS: Final = 500
"""The maximum length of the message that says why no branch of a union fits a value. Without a
limit, the message can double in length at each level of nesting.
"""


class PlainReader:
    """Reads plain JSON. `may_be_standard` becomes true at a value that could mean something else in
    Avro's standard encoding.

    This class walks the document. The other readers override only `best_branch` and `typed_scalar`.
    """

    def __init__(self, checks: Checks) -> None:
        self._checks = checks
        self.may_be_standard = False
        # The key holds the id of a value, and the entry keeps that value alive.
        self._chosen: dict[tuple[AvroType, int], tuple[Any, tuple[str, Any] | str]] = {}

    def typed(self, of: AvroType, value: Any) -> Any:
        """Convert a JSON value to the Python value that the SDK's serializer expects."""
        match of.kind, value:
            case "record", dict():
                return self._typed_record(of, value)
            case "array", list():
                return [self.typed(of.members[0], each) for each in value]
            case "map", dict():
                return {key: self.typed(of.members[0], each) for key, each in value.items()}
            case "union", _:
                return self.typed_branch(of, value)
            case _:
                return self.typed_scalar(of, value)

    def _typed_record(self, of: AvroType, value: dict[str, Any]) -> dict[str, Any]:
        types = {name: each.type for each in of.fields for name in each.names}
        # An alias that is also the name of a field stands for that field.
        if aliases := value.keys() - {each.name for each in of.fields}:
            for field in of.fields:
                given = [each for each in field.names if each in value]
                for alias in given[1:]:
                    if alias in aliases and value[alias] != value[given[0]]:
                        where = f"{of.name}.{field.name}"
                        raise ValueError(
                            f"{where}: its alias {alias} has another value; remove one"
                        )
        typed = {}
        for name, each in value.items():
            try:
                typed[name] = self.typed(types[name], each) if name in types else each
            except ValueError as error:
                raise ValueError(f"{of.name}.{name}: {error}") from None
        return typed

    def typed_branch(self, union: AvroType, value: Any) -> tuple[str, Any]:
        """Return the name of the best branch of `union` for a JSON value, and the converted value.

        Each enclosing union converts a nested value once per branch. The outcome is kept for the
        current document, because the time would otherwise grow exponentially with the depth.
        """
        if not isinstance(value, dict | list):
            return self.best_branch(union, value)
        if (key := (union, id(value))) not in self._chosen:
            try:
                self._chosen[key] = value, self.best_branch(union, value)
            except ValueError as error:
                self._chosen[key] = value, str(error)[:_REASONS_CHARACTERS]
        if isinstance(outcome := self._chosen[key][1], str):
            raise ValueError(outcome)  # The string is the reason for the failure.
        return outcome

    def best_branch(self, union: AvroType, value: Any) -> tuple[str, Any]:
        """Return the first branch that fits and is named by the value or stores it unchanged, or
        else the one that changes it least. Raises ValueError if no branch fits.
        """
        if value is None and any(each.kind == "null" for each in union.members):
            return "null", None
        branches = branches_of(union)
        candidates = [(each, value) for each in branches]
        if isinstance(value, dict) and len(value) == 1:
            named = [(each, value[each.name]) for each in branches if each.name in value]
            self.may_be_standard |= bool(named)
            # The name of a single branch is never printed, so the plain reading wins.
            candidates = named + candidates if len(branches) > 1 else candidates + named
        fitting, reasons = [], []
        for branch, inner in candidates:
            losses: list[int] = []  # The check adds a penalty for each change to the value.
            try:
                self._checks.of(branch)(typed := self.typed(branch, inner), losses)
            except ValueError as error:
                reasons.append(str(error))
                continue
            if not losses or inner is not value:
                return branch.name, typed
            fitting.append((sum(losses), (branch.name, typed)))
        if not fitting:
            raise ValueError("; ".join(reasons) or "expected null")
        return min(fitting, key=lambda each: each[0])[1]

    def typed_scalar(self, of: AvroType, value: Any) -> Any:
        logical = (of.logical_type or "") if to_underlying(of) else ""
        self.may_be_standard |= of.kind in ("bytes", "fixed") and isinstance(value, str)
        if logical == "decimal" and type(value) in (str, int, float, Decimal):
            try:
                return Decimal(str(value))
            except InvalidOperation:
                raise ValueError(f"{value!r:.80} is not a decimal number") from None
        if isinstance(value, str) and logical.rsplit("-", 1)[0] in _TIME_PARSERS:
            return _parsed_time(logical, value)
        match of.kind, value:
            case "bytes" | "fixed", str():
                return value.encode()
            case "bytes" | "fixed", {"base64": str(text)} if len(value) == 1:
                try:
                    return b64decode(text, validate=True)
                except ValueError:
                    raise ValueError(f"{quoted(text)} is not base64") from None
            case "float" | "double", Decimal():
                nearest_float(str(value), of.kind)  # This checks the range.
                return float(value)  # A union's choice depends on whether the branch rounds it.
            case "float" | "double", str() if value in NOT_FINITE:
                return float(value)
            case _:
                return _unconverted(of, value)


class LenientReader(PlainReader):
    """Also reads 5.0 as an integer, and ISO text as a timestamp in nanoseconds, unless another
    branch of a union takes the value as it is.
    """

    def __init__(self, checks: Checks) -> None:
        super().__init__(checks)
        self._exact = PlainReader(checks)

    def best_branch(self, union: AvroType, value: Any) -> tuple[str, Any]:
        try:
            return self._exact.typed_branch(union, value)
        except ValueError:
            return super().best_branch(union, value)
        finally:
            self.may_be_standard |= self._exact.may_be_standard

    def typed_scalar(self, of: AvroType, value: Any) -> Any:
        match of.kind, value:
            case "int" | "long", Decimal() if value.adjusted() < 20 and value == int(value):
                return int(value)
            case "long", str() if of.logical_type in ("timestamp-nanos", "local-timestamp-nanos"):
                at = _parsed_time(of.logical_type, value)
                is_local = of.logical_type.startswith("local")
                return _nanoseconds(at.replace(tzinfo=UTC) if is_local else at, value)
            case _:
                return super().typed_scalar(of, value)


class StandardReader(PlainReader):
    """Reads Avro's standard JSON encoding, in which each union names its branch, each character of
    a binary value is one byte, and a logical type is written as its underlying type.
    """

    def best_branch(self, union: AvroType, value: Any) -> tuple[str, Any]:
        named = {"null": None} if value is None else value
        for each in union.members:
            if isinstance(named, dict) and named.keys() == {each.name}:
                return each.name, self.typed(each, named[each.name])
        names = ", ".join(each.name for each in union.members)
        raise ValueError(f'expected {{"BRANCH": value}} with one of the branches {names}')

    def typed_scalar(self, of: AvroType, value: Any) -> Any:
        if of.kind not in ("bytes", "fixed") or not isinstance(value, str):
            if of.kind in ("float", "double") or of.logical_type == "date":
                return super().typed_scalar(of, value)
            return _unconverted(of, value)
        data = value.encode("latin-1")
        if of.logical_type == "decimal" and (to_decimal := from_underlying(of)):
            return to_decimal(data)  # The serializer then checks the precision.
        return data


def branches_of(union: AvroType) -> list[AvroType]:
    return [each for each in union.members if each.kind != "null"]


def _unconverted(of: AvroType, value: object) -> object:
    """Refuse a value of the wrong type here, because the serializer would name Python's type."""
    if type(value) not in _JSON_TYPES.get(of.kind, ()):
        raise mismatch(value, of.logical_type if to_underlying(of) and of.logical_type else of.name)
    return value


def _nanoseconds(at: datetime, text: str) -> int:
    """Return the nanoseconds since 1970, including the digits of `text` that `at` cannot hold."""
    rest = re.search(r"[.,]\d{6}(\d{1,3})", text)
    microseconds = (at - datetime.fromtimestamp(0, UTC)) // timedelta(microseconds=1)
    return 1000 * microseconds + (int(rest[1].ljust(3, "0")) if rest else 0)


def _parsed_time(logical: str, text: str) -> Any:
    """Parse ISO 8601 text for a logical type, whose precision the serializer then applies."""
    name = logical.rsplit("-", 1)[0]
    try:
        parsed: Any = _TIME_PARSERS[name](text)
    except ValueError:
        raise ValueError(f"{quoted(text)} is not a valid {logical} in ISO 8601 format") from None
    if name == "timestamp" and parsed.tzinfo is None:
        raise ValueError(f"the time {text} has no time zone; append one, such as Z or +01:00")
    return parsed


_TIME_PARSERS: Final[Mapping[str, Callable[[str], object]]] = {
    "date": date.fromisoformat,
    "time": time.fromisoformat,
    "timestamp": datetime.fromisoformat,
    "local-timestamp": datetime.fromisoformat,
}
"""The parser of each logical type for dates and times, by the type's name without its unit."""
