"""Converts between Avro data and plain JSON, without losing information in either direction.

Decimals, dates, times and UUIDs become JSON strings. Bytes become a string if they are printable
text, and `{"base64": "…"}` otherwise. A union's value is written without the name of its branch,
unless it would then be read back as a different branch. In that case the name is added as in Avro's
JSON encoding, such as `{"long": 5}`. That form is always accepted as input.
"""

import json
import math
from base64 import b64encode
from collections.abc import Sequence
from datetime import date, time
from decimal import Decimal
from functools import partial
from typing import Any, Final
from uuid import UUID

from minikafka.operations.schema_codecs.avro_input import (
    LenientReader,
    PlainReader,
    StandardReader,
    branches_of,
)
from minikafka.operations.schema_codecs.documents import Document, Encoded
from minikafka.operations.schema_codecs.json_input import load_json, shortest_float
from minikafka_client.schema_registry.avro import value_decoder, value_encoder
from minikafka_client.schema_registry.avro_logical import from_underlying, to_underlying
from minikafka_client.schema_registry.avro_types import AvroType, parse
from minikafka_client.schema_registry.avro_writing import Checks
from minikafka_client.schema_registry.schemas import ResolvedSchema

_LEADING_ZEROS_MAX: Final = 100
_ADVICE: Final = (
    "if it is in Avro's JSON encoding, where each character of a decimal or of bytes is one byte, "
    "use minikafka produce --avro-json"
)
_EMPTY: Final = {"boolean": False, "int": 0, "long": 0, "float": 0.0, "double": 0.0, "string": ""}


class AvroFormat:
    """Converts between JSON text and the binary data of one Avro schema."""

    messages: Sequence[str] = ()

    def __init__(self, schema: ResolvedSchema) -> None:
        root = self._root = parse(schema)
        decoder = partial(value_decoder, root, root, validate=True, tags=_is_ambiguous)
        self._decode, self._repair = decoder(), decoder(errors="replace")
        self._encode = value_encoder(root, validate=True)
        self._checks = Checks()

    def decode(self, payload: bytes) -> Document:
        try:
            value, warning, original = self._decode(payload), "", b""
        except UnicodeDecodeError:
            value, warning, original = self._repair(payload), "invalid UTF-8 is replaced", payload
        text = json.dumps(_plain(PlainReader(self._checks), self._root, value), ensure_ascii=False)
        return Document(text, is_avro_json=False, warning=warning, original=original)

    def encode(self, document: Document) -> Encoded:
        value = load_json(document.text, self._root.name, parse_float=Decimal)
        reader = (StandardReader if document.is_avro_json else LenientReader)(self._checks)
        is_undeclared = document.is_avro_json is None
        try:
            data = self._encode(reader.typed(self._root, value))
        except ValueError as error:
            # That reading is not used unasked, because it accepts a mistyped decimal as bytes.
            if is_undeclared and self._as_standard(value) is not None:
                raise ValueError(f"{error!s:.350}; {_ADVICE}") from None
            raise
        if (
            is_undeclared
            and reader.may_be_standard
            and self._as_standard(value) not in (None, data)
        ):
            return Encoded(data, warning=f"ambiguous input was read as plain JSON; {_ADVICE}")
        return Encoded(data)

    def _as_standard(self, value: Any) -> bytes | None:
        try:
            return self._encode(StandardReader(self._checks).typed(self._root, value))
        except ValueError:
            return None

    def example(self, message: str | None) -> object:
        return _example(self._root, set())


def _is_ambiguous(union: AvroType, branch: AvroType) -> bool:
    return len(branches_of(union)) > 1


def _plain(reader: PlainReader, of: AvroType, value: Any) -> Any:
    """Convert a decoded Avro value to a JSON value."""
    if value is None:
        return None
    if of.kind == "union" and len(branches := branches_of(of)) == 1:
        of = branches[0]  # A call would take frames that deep values need.
    match of.kind:
        case "record":
            return {each.name: _plain(reader, each.type, value[each.name]) for each in of.fields}
        case "array":
            return [_plain(reader, of.members[0], each) for each in value]
        case "map":
            return {key: _plain(reader, of.members[0], each) for key, each in value.items()}
        case "union":
            return _plain_branch(reader, of, value)
        case _:
            return _plain_scalar(of, value)


def _plain_branch(reader: PlainReader, union: AvroType, value: Any) -> Any:
    name, inner = value
    plain = _plain(reader, next(each for each in union.members if each.name == name), inner)
    try:
        is_clear = reader.typed(union, plain)[0] == name
    except ValueError:
        is_clear = False
    return plain if is_clear else {name: plain}


def _plain_scalar(of: AvroType, value: Any) -> Any:
    match value:
        case str() | int():
            return value
        case float() if not math.isfinite(value):
            return json.dumps(value)
        case float():
            return shortest_float(value) if of.kind == "float" else value
        case bytes():
            text = value.decode(errors="surrogateescape")
            return text if text.isprintable() else {"base64": b64encode(value).decode()}
        case Decimal():
            # Leading zeros take no space in the payload, so their number must be limited here.
            return f"{value:f}" if value.adjusted() > -_LEADING_ZEROS_MAX else f"{value:e}"
        case date() | time() | UUID():
            return str(value)
        case _:
            convert = to_underlying(of)
            return str(value) if convert is None else _plain_scalar(of, convert(value))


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
        case "string" if of.logical_type == "uuid":
            return str(UUID(int=0))
        case _:
            empty = _EMPTY.get(of.kind, bytes(min(of.attributes.get("size", 0), 64)))
            convert = from_underlying(of)
            return _plain_scalar(of, empty if convert is None else convert(empty))
