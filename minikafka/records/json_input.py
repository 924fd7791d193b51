"""Parses the input of `produce --json`, whose format `json_records` describes.

The parser also accepts the output of `kcat -J`. That format uses the fields `payload` and `ts`,
puts all header names and values in one flat list, and writes raw bytes into strings even if they
are not valid UTF-8. It accepts rpk's headers, which are objects with `key` and `value`, and takes a
key or value that is a JSON object or array as the text of that document.
"""

import json
import re
from base64 import b64decode
from binascii import Error as Base64Error
from json.scanner import make_scanner
from typing import Any, Final, NamedTuple

from minikafka.records.json_records import Json, bytes_json
from minikafka.records.json_text import check_json

_SEPARATOR: Final = re.compile(r"\s*[{:,}]\s*")
_OBJECT_VALUE: Final = re.compile(r'"value": ?(?=\{)')
_DATA_FIELDS: Final = ("key", "value", "payload")
_FIELDS: Final = ("topic", "partition", "offset", "timestamp", "key", "value", "headers")
_KNOWN_FIELDS: Final = frozenset(_FIELDS)
_scan: Final = make_scanner(json.JSONDecoder())  # type: ignore[arg-type]  # The stub is wrong.
_SECONDS_MIN: Final = 10**8
_SECONDS_MAX: Final = 10**10
"""Timestamps within these limits are from 1973 to 2286 in seconds, and in 1970 in milliseconds."""
_OMIT_JSON: Final = "to send each line as a record's value, omit --json"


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


def parse_line(line: str) -> Any:
    """Parse one line of JSON Lines. Raises `ValueError` if it is not valid JSON."""
    try:  # `json.loads` also skips white space, which doubles the cost of a short line.
        found, end = _scan(line, 0)
        if end == len(line):
            return found
    except StopIteration, ValueError, RecursionError:
        pass
    if "\0" in line:
        raise ValueError("the line contains a NUL byte; JSON input must be UTF-8, not UTF-16")
    try:
        return json.loads(line)
    except json.JSONDecodeError as error:
        reason = f"{error.msg}: column {error.colno}"
    except RecursionError:
        reason = "it is nested too deeply"
    raise ValueError(
        f"the line is not valid JSON ({reason}); put each record on one line, as `jq -c .` does"
    )


def parse_record(text: bytes) -> Line:
    """Parse one input line of `produce --json`. Raises `ValueError` if the line is invalid."""
    line = text.decode("utf-8", "surrogateescape").removeprefix("\ufeff")
    found = _around_object_value(line) or parse_line(line)
    if type(found) is not dict:
        raise ValueError(f"the line is not a JSON object; {_OMIT_JSON}")
    for name in _DATA_FIELDS:
        if name in found and type(found[name]) is not str and _is_document(found[name]):
            found[name] = object_members(line)[name]  # Parsing has rounded the numbers.
    return _kcat_record(found) if "payload" in found else _record(found)


def _around_object_value(line: str) -> Json | None:
    """Parse a line whose value is an object, and keep that as text. Return None if in doubt.

    This reads the line once, whereas parsing it and calling `object_members` reads it three times.
    """
    if (member := _OBJECT_VALUE.search(line)) is None:
        return None
    start = member.end()
    try:
        # One brace completes the text before the member only if the member is not nested.
        found: Json = parse_line(f"{line[:start]}null}}")
        value, end = _scan(line, start)
        found["value"] = line[start:end] if _is_document(value) else value
        if line[end:] == "}":
            return found
        if line[end : end + 1] == "," and (rest := parse_line(f"{{{line[end + 1 :]}")):
            return {**found, **rest}
    except StopIteration, ValueError, RecursionError:
        pass
    return None


def object_members(text: str) -> dict[str, str]:
    """Split a JSON object into a dict that maps each key to the unparsed JSON text of its value.

    Raises `ValueError` if `text` is not a JSON object.
    """
    check_json(text)
    if not text.lstrip().startswith("{"):
        raise ValueError("the line is not a JSON object")
    decoder, end = json.JSONDecoder(parse_int=len), 0
    pieces: list[str] = []
    while (separator := _SEPARATOR.match(text, end)) and "}" not in separator[0]:
        start = separator.end()
        if text[start] == "}":
            break
        end = decoder.raw_decode(text, start)[1]
        pieces.append(text[start:end])
    return dict(zip(map(json.loads, pieces[::2]), pieces[1::2], strict=True))


def require_milliseconds(timestamp: int | None) -> None:
    """Raise `ValueError` if the timestamp for a new record appears to be in seconds.

    The record would be dated 1970, and retention could delete it within minutes.
    """
    if timestamp is not None and _SECONDS_MIN <= timestamp < _SECONDS_MAX:
        raise ValueError(
            f"the timestamp {timestamp} appears to be in seconds; write it in milliseconds, as "
            f"{timestamp}000"
        )


def _is_document(value: Any) -> bool:
    return type(value) is list or (type(value) is dict and "base64" not in value)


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
    if not _KNOWN_FIELDS.issuperset(found):
        raise _unknown_fields(found.keys() - _FIELDS)
    timestamp, partition, topic = found.get("timestamp"), found.get("partition"), found.get("topic")
    if timestamp is not None:
        if type(timestamp) is not int:
            raise ValueError("timestamp must be an integer")
        if timestamp == -1:  # A record without a timestamp is exported with -1.
            timestamp = None
        elif "offset" not in found:  # An exported record keeps its timestamp, whatever it is.
            require_milliseconds(timestamp)
    if partition is not None and type(partition) is not int:
        raise ValueError("partition must be an integer")
    if topic is not None and type(topic) is not str:
        raise ValueError("topic must be a string")
    value, key = _bytes_of("value", found.get("value")), _bytes_of("key", found.get("key"))
    headers = _headers(given) if (given := found.get("headers")) else ()
    return Line(value, key, headers, partition, timestamp, topic)


def _unknown_fields(names: set[str]) -> ValueError:
    if names & {"keySchema", "valueSchema"}:
        return ValueError(
            "the line was decoded with a schema registry; to encode it again, add `--encode both`"
        )
    return ValueError(
        f"unknown field {min(names)!r}; a line may have the fields {', '.join(_FIELDS)}; "
        f"{_OMIT_JSON}"
    )


def _headers(given: Any) -> tuple[tuple[str, bytes | None], ...]:
    if not isinstance(given, dict | list):
        raise ValueError("headers must be a list of [name, value] pairs, or an object")
    return tuple(map(_header, given.items() if isinstance(given, dict) else given))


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
    raise ValueError(f'{name} must be a string, null or {{"base64": "…"}}; write it as a string')


def _header(pair: Any) -> tuple[str, bytes | None]:
    if isinstance(pair, dict) and pair.keys() <= {"key", "value"}:
        pair = pair.get("key"), pair.get("value")
    if not isinstance(pair, list | tuple) or len(pair) != 2 or not isinstance(pair[0], str):
        raise ValueError('each header must be a [name, value] pair or {"key": …, "value": …}')
    _bytes_of("a header's name", pair[0])
    return pair[0], _bytes_of(f"header {pair[0]}", pair[1])
