"""Converts JSON values to the values of Protobuf's scalar fields, enums and times.

Each function raises ValueError for a value that the JSON mapping forbids or the type cannot hold.
"""

import re
from base64 import b64decode, b64encode
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Decimal, InvalidOperation
from typing import Any, Final

from minikafka.operations.schema_codecs.json_input import (
    NOT_FINITE,
    mismatch,
    nearest_float,
    shortest_float,
)
from minikafka.text.wording import some_of

NULL_VALUE: Final = "google.protobuf.NullValue"
_NUMBER: Final = re.compile(r"[+-]?\d+(?P<inexact>(\.\d+)?([eE][+-]?\d+)?)", re.ASCII)
_TIMESTAMP: Final = re.compile(
    r"(\d{4}-\d\d-\d\dT(?:[01]\d|2[0-3]):\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:[0-5]\d)", re.ASCII
)
_DURATION: Final = re.compile(r"(-?)(\d{1,12})(?:\.(\d{1,9}))?s", re.ASCII)
_DURATION_MAX_S: Final = 315_576_000_000
_EPOCH: Final = datetime.fromtimestamp(0, UTC)
_FROM_URL_SAFE: Final = str.maketrans("-_", "+/")


def scalar(field: Any, value: object) -> object:
    """Return the value for a field, or for an element of it, whose type is not a message."""
    match field.cpp_type:
        case field.CPPTYPE_STRING:
            return binary(value) if field.type == field.TYPE_BYTES else string(value)
        case field.CPPTYPE_INT32:
            return _integer(value, -(2**31), 2**31 - 1)
        case field.CPPTYPE_INT64:
            return _integer(value, -(2**63), 2**63 - 1)
        case field.CPPTYPE_UINT32:
            return _integer(value, 0, 2**32 - 1)
        case field.CPPTYPE_UINT64:
            return _integer(value, 0, 2**64 - 1)
        case field.CPPTYPE_FLOAT:
            return floating(value, "float")
        case field.CPPTYPE_DOUBLE:
            return floating(value, "double")
        case field.CPPTYPE_ENUM:
            return _enum(field.enum_type, value)
        case _ if isinstance(value, bool):
            return value
        case _:
            raise mismatch(value, "true or false")


def string(value: object) -> str:
    if type(value) is not str:
        raise mismatch(value, "a string")
    try:
        value.encode()
    except UnicodeEncodeError:
        raise mismatch(value, "text without half of a surrogate pair") from None
    return value


def binary(value: object) -> bytes:
    """Decode base64 in the standard or the URL-safe alphabet, with or without padding."""
    if type(value) is str:
        with suppress(ValueError):
            data = b64decode(value.translate(_FROM_URL_SAFE) + "=" * (-len(value) % 4))
            # The decoder skips other characters, and the spare bits of the last one.
            for alphabet in (None, b"-_"):
                if value in (padded := b64encode(data, alphabet).decode(), padded.rstrip("=")):
                    return data
    raise mismatch(value, "bytes in base64")


def _integer(value: object, lowest: int, highest: int) -> int:
    if isinstance(value, str) and _NUMBER.fullmatch(value):
        with suppress(InvalidOperation):  # The exponent is too large even for a Decimal.
            if lowest <= (number := Decimal(value)) <= highest and number == int(number):
                return int(number)
    raise mismatch(value, f"an integer from {lowest} to {highest}")


def floating(value: object, kind: str) -> float:
    """Round a number to a `float` or a `double`. An integer may be an id, so it is not rounded."""
    if value in NOT_FINITE:
        return float(value)
    if not isinstance(value, str) or not (number := _NUMBER.fullmatch(value)):
        raise mismatch(value, "a number")
    nearest = nearest_float(value, kind)
    if not number["inexact"] and Decimal(value) != Decimal(nearest):
        # Go and JavaScript print a large float as its shortest digits, followed by zeros.
        printed = shortest_float(nearest) if kind == "float" else nearest
        if Decimal(value) != Decimal(repr(printed)):
            raise ValueError(
                f"a {kind} cannot hold the integer {value:.60}; append .0 to have it rounded"
            )
    return nearest


def _enum(kind: Any, value: object) -> int:
    if value is None and kind.full_name == NULL_VALUE:
        return 0
    if isinstance(value, str):
        if value.isascii() and value.isidentifier() and value in kind.values_by_name:
            return int(kind.values_by_name[value].number)
        for each in kind.values:
            for option, setting in each.GetOptions().ListFields():
                if option.full_name == "pb.enumvalue.json" and setting.string == value:
                    return int(each.number)
        with suppress(ValueError):
            number = _integer(value, -(2**31), 2**31 - 1)
            # Only the number 0 of a NullValue can be printed.
            if number in kind.values_by_number or not (
                kind.is_closed or kind.full_name == NULL_VALUE
            ):
                return number
    raise mismatch(value, f"one of {some_of([each.name for each in kind.values], 8, last=' or ')}")


def timestamp(value: object) -> tuple[int, int]:
    """Return the seconds since 1970 and the nanoseconds of a time in RFC 3339 format."""
    if isinstance(value, str) and (parts := _TIMESTAMP.fullmatch(value)):
        with suppress(ValueError, OverflowError):
            at = datetime.fromisoformat(parts[1] + parts[3]).astimezone(UTC)
            return (at - _EPOCH) // timedelta(seconds=1), _nanoseconds(parts[2])
    example = '"2026-01-02T03:04:05.678Z"'
    raise mismatch(value, f"a time with a time zone and at most 9 decimals, such as {example}")


def duration(value: object) -> tuple[int, int]:
    """Return the seconds and the nanoseconds of a duration, which have the same sign."""
    parts = _DURATION.fullmatch(value) if isinstance(value, str) else None
    if not parts or int(parts[2]) > _DURATION_MAX_S:
        raise mismatch(value, 'seconds with at most 9 decimals, such as "1.5s", up to 10,000 years')
    sign = -1 if parts[1] else 1
    return sign * int(parts[2]), sign * _nanoseconds(parts[3])


def _nanoseconds(decimals: str | None) -> int:
    return int((decimals or "").ljust(9, "0"))
