"""The JSON format for records that `consume --json` writes and `produce --json` reads.

    {"topic": "orders", "partition": 0, "offset": 5, "timestamp": 1760000000000,
     "key": "k", "value": "text", "headers": [["trace", "1"], ["raw", {"base64": "/w=="}]]}

A key, value or header value is written as a string if it is valid UTF-8, as null if it is null, and
as `{"base64": "…"}` otherwise. Every header has a value, and header names may repeat.

The parser also accepts the output of `kcat -J`. That format uses the fields `payload` and `ts`,
puts all header names and values in one flat list, and writes raw bytes into strings even if they
are not valid UTF-8.
"""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from binascii import Error as Base64Error
from typing import Any, NamedTuple

Json = dict[str, Any]


class Line(NamedTuple):
    """A record parsed from one input line of `produce --json`. Fields that the line does not
    specify are None or empty.
    """

    value: bytes | None
    key: bytes | None = None
    headers: tuple[tuple[str, bytes | None], ...] = ()
    partition: int | None = None
    timestamp_ms: int | None = None
    topic: str | None = None
    is_copy: bool = False
    """Whether `topic` and `partition` describe the record's origin rather than its destination."""


def bytes_json(data: bytes | None) -> Any:
    """Convert bytes to a JSON value: a string for UTF-8, null for None, or else {"base64": …}."""
    if data is None:
        return None
    try:
        return data.decode()
    except UnicodeDecodeError:
        return {"base64": b64encode(data).decode()}


def bytes_fields(name: str, data: bytes | None) -> Json:
    """Return a JSON object that maps `name` to `data`, encoded as a string, null or {"base64":
    …}.
    """
    return {name: bytes_json(data)}


def record_json(
    topic: str,
    partition: int,
    offset: int,
    timestamp_ms: int,
    key: bytes | None,
    value: bytes | None,
    headers: tuple[tuple[str, bytes | None], ...],
) -> str:
    """Format a record as one line of JSON, without a trailing newline."""
    return json.dumps(
        {
            "topic": topic,
            "partition": partition,
            "offset": offset,
            "timestamp": timestamp_ms,
            "key": bytes_json(key),
            "value": bytes_json(value),
            "headers": [[name, bytes_json(each)] for name, each in headers],
        },
        ensure_ascii=False,
    )


def parse_record(text: bytes) -> Line:
    """Parse one input line of `produce --json`. Raises `ValueError` if the line is invalid."""
    if b"\0" in text:
        raise ValueError("the line contains a NUL byte; JSON input must be UTF-8, not UTF-16")
    found = json.loads(text.decode("utf-8-sig", "surrogateescape"))
    if not isinstance(found, dict):
        raise ValueError("the line is not a JSON object")
    if "payload" in found:
        return _kcat_record(found)
    return _record(found)


def _kcat_record(found: Json) -> Line:
    def raw(value: Any) -> Any:
        is_text = isinstance(value, str)
        return bytes_json(value.encode("utf-8", "surrogateescape")) if is_text else value

    if "value" in found:
        raise ValueError("a record cannot have both 'value' and 'payload'")
    headers = found.pop("headers", None) or []
    if isinstance(headers, dict):  # name: values
        pairs = [(name, v) for name, values in headers.items() for v in _listed(values)]
    elif isinstance(headers, list) and len(headers) % 2 == 0:
        pairs = list(zip(headers[::2], headers[1::2], strict=True))
    else:
        raise ValueError("headers must be a list of alternating names and values")
    ours = {
        "value": raw(found.pop("payload")),
        "key": raw(found.pop("key", None)),
        "timestamp": found.pop("ts", None),
        "headers": [(name, raw(value)) for name, value in pairs],
    }
    rest = {name: value for name, value in found.items() if name not in ("tstype", "broker")}
    return _record(ours | rest)._replace(is_copy=True)


def _listed(values: Any) -> list[Any]:
    return values if isinstance(values, list) else [values]


def _record(found: Json) -> Line:
    unknown = found.keys() - _FIELDS
    if unknown:
        raise ValueError(f"unknown field {min(unknown)!r}")
    headers = found.get("headers") or []
    if isinstance(headers, dict):
        headers = list(headers.items())
    return Line(
        _bytes_of("value", found.get("value")),
        _bytes_of("key", found.get("key")),
        tuple(_header(each) for each in headers),
        _number("partition", found.get("partition")),
        _number("timestamp", found.get("timestamp")),
        _text("topic", found.get("topic")),
    )


_FIELDS = {"topic", "partition", "offset", "timestamp", "key", "value", "headers"}


def _bytes_of(name: str, value: Any) -> bytes | None:
    if value is None:
        return None
    if isinstance(value, str):
        try:
            return value.encode()
        except UnicodeEncodeError:
            raise ValueError(
                f'{name} is not UTF-8; write binary data as {{"base64": "…"}}'
            ) from None
    if isinstance(value, dict) and value.keys() == {"base64"} and isinstance(value["base64"], str):
        try:
            return b64decode(value["base64"], validate=True)
        except Base64Error as error:
            raise ValueError(f"{name}: {error}") from error
    raise ValueError(f'{name} must be a string, null or {{"base64": "…"}}')


def _header(pair: Any) -> tuple[str, bytes | None]:
    if not isinstance(pair, list | tuple) or len(pair) != 2 or not isinstance(pair[0], str):
        raise ValueError("each header must be a [name, value] pair")
    _bytes_of("a header's name", pair[0])
    return pair[0], _bytes_of(f"header {pair[0]}", pair[1])


def _number(name: str, value: Any) -> int | None:
    if value is None or (isinstance(value, int) and not isinstance(value, bool)):
        return value
    raise ValueError(f"{name} must be an integer")


def _text(name: str, value: Any) -> str | None:
    if value is None or isinstance(value, str):
        return value
    raise ValueError(f"{name} must be a string")
