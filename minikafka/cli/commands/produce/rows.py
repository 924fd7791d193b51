"""Reads the JSON Lines that `minikafka produce --key-field PATH --time-field PATH` imports."""

import json
from codecs import BOM_UTF8
from typing import Any, Final

from minikafka.cli.exits import UsageError
from minikafka.cli.notation.times import record_time_ms
from minikafka.operations.errors import FilterError
from minikafka.operations.selecting.fields import Path, read_path, summary, values_at
from minikafka.records.json_input import Line, parse_line

_SHOWN_CHARACTERS: Final = 80


class Rows:
    """Turns each line into a record whose value is that line. The constructor raises UsageError for
    an invalid path, and the methods raise ValueError for an invalid line.
    """

    def __init__(self, key_field: str | None, time_field: str | None) -> None:
        self._key = None if key_field is None else _path(key_field, "--key-field")
        self._time = None if time_field is None else _path(time_field, "--time-field")

    def parse(self, data: bytes) -> Line:
        # JSON Lines may end with CRLF, and `cat` leaves each file's byte order mark in the input.
        data = data.removesuffix(b"\r").removeprefix(BOM_UTF8)
        try:
            row = parse_line(data.decode())
        except UnicodeDecodeError:
            raise ValueError("the line is not UTF-8; save the file in that encoding") from None
        key = None if self._key is None else _key(row, self._key)
        timestamp_ms = None if self._time is None else _time_ms(row, self._time)
        return Line(data, key, (), None, timestamp_ms)

    def key_document(self, data: bytes) -> bytes:
        """Return a valid line's key as JSON, which keeps "7" and 7 apart for a schema."""
        assert self._key is not None, "only --key-field takes a key from the line"
        row = parse_line(data.decode("utf-8-sig"))
        return json.dumps(values_at(row, self._key.steps)[0]).encode()


def _path(text: str, option: str) -> Path:
    try:
        path, end = read_path(text, 0)
    except FilterError as error:
        raise UsageError(f"{option}: {error}") from None
    if end < len(text):
        raise UsageError(
            f"{option}: {text!r} is not one path such as device.id; put quotes around a name that "
            """contains spaces or punctuation, as in '"device id"'"""
        )
    if path.root != "value" or not path.steps:
        raise UsageError(
            f"{option}: {text} stands for a part of the record, as in a filter; for the line's "
            f"field of that name, write value.{text}"
        )
    return path


def _not_one_value(row: Any, path: Path, count: int) -> ValueError:
    if not count:
        return ValueError(f"the field {path.text} is missing from {_shown(row)}")
    return ValueError(
        f"the field {path.text} has {count} values; choose an array's item as in [0], or put each "
        "item on a line of its own, as `jq -c '.[]'` does"
    )


def _key(row: Any, path: Path) -> bytes:
    if len(values := values_at(row, path.steps)) != 1:
        raise _not_one_value(row, path, len(values))
    value = values[0]
    if type(value) is int:
        return b"%d" % value
    if type(value) is not str:
        raise ValueError(f"the key {path.text} is {_shown(value)}, not a string or an integer")
    try:
        return value.encode()
    except UnicodeEncodeError:
        raise ValueError(f"the key {path.text} contains half of a surrogate pair") from None


def _time_ms(row: Any, path: Path) -> int:
    if len(values := values_at(row, path.steps)) != 1:
        raise _not_one_value(row, path, len(values))
    try:
        return record_time_ms(values[0])
    except ValueError as error:
        raise ValueError(f"the time {path.text} is {_shown(values[0])}, which {error}") from None


def _shown(value: Any) -> str:
    text = summary(value, depth=1)
    return text if len(text) <= _SHOWN_CHARACTERS else f"{text[:_SHOWN_CHARACTERS]}…"
