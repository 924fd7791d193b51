"""The rules for JSON input that Avro and Protobuf share, so that no part of it is lost."""

import json
import math
import struct
from collections.abc import Iterator
from decimal import Decimal
from typing import Any, Final

NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")
_FLOAT: Final = struct.Struct("<f")


class Number(str):
    """A JSON number as it was written, because parsing it as a float would round it."""

    __slots__ = ()


class _RepeatedKeyError(Exception):
    pass


def load_json(text: str, root: str, **parsers: Any) -> Any:
    """Parse valid JSON with the `parse_*` hooks of `json.loads`.

    Raises ValueError if an object repeats a key. The message gives its path, starting at `root`.
    """
    try:
        return json.loads(text, object_pairs_hook=_without_repeats, **parsers)
    except _RepeatedKeyError:
        path = next(_repeats(json.loads(text, object_pairs_hook=tuple, parse_int=str), root))
        raise ValueError(f"{path:.300}: the key appears twice; remove one") from None


def _without_repeats(pairs: list[tuple[str, object]]) -> dict[str, object]:
    if len(members := dict(pairs)) < len(pairs):
        raise _RepeatedKeyError
    return members


def _repeats(value: object, path: str) -> Iterator[str]:
    """Yield the path of each repeated key in a document whose objects are tuples of pairs."""
    if isinstance(value, list):
        for index, each in enumerate(value):
            yield from _repeats(each, f"{path}[{index}]")
    elif isinstance(value, tuple):
        seen = set()
        for key, each in value:
            inner = f"{path:.300}.{key}" if key.isidentifier() else f"{path:.300}[{quoted(key)}]"
            if key in seen:
                yield inner
            seen.add(key)
            yield from _repeats(each, inner)


def mismatch(value: object, expected: str) -> ValueError:
    match value:
        case Number() | int() | Decimal() if not isinstance(value, bool):
            shown = f"the number {value!s:.60}"
        case str():
            shown = quoted(value)
        case list():
            shown = "an array"
        case dict():
            shown = "an object"
        case _:
            shown = json.dumps(value)
    return ValueError(f"expected {expected}, not {shown}")


def quoted(text: str) -> str:
    """Return the start of a text as a JSON string, for a message."""
    shown = json.dumps(text if len(text) <= 60 else f"{text[:60]}…", ensure_ascii=False)
    return shown.encode(errors="backslashreplace").decode()


def nearest_float(digits: str, kind: str) -> float:
    """Round a number to a `float` or a `double`. Raises ValueError if it becomes infinite."""
    nearest = float(digits)
    if kind == "float":
        try:
            (nearest,) = _FLOAT.unpack(_FLOAT.pack(nearest))
        except OverflowError:
            nearest = math.inf
    if math.isinf(nearest):
        raise ValueError(f"{digits:.60} is out of the range of {kind}")
    return nearest


def shortest_float(value: float) -> float:
    """Return a single-precision number with as few digits as are needed to identify it.

    For example, 0.10000000149011612 becomes 0.1.
    """
    for digits in (6, 7, 8, 9):
        short = float(f"{value:.{digits}g}")
        if abs(short) < 3.4e38 and _FLOAT.pack(short) == _FLOAT.pack(value):
            return short
    return value
