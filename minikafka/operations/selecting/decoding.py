"""Decodes record keys, values and headers to text. The console uses the same text to display,
search, filter and edit a record.

Data that does not match the requested format is decoded as plain text or hex instead, with a note
that explains why.
"""

from __future__ import annotations

import json
import re
import struct
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.protocol.coordinator_records import GROUP, SHARE, TRANSACTION, Schemas
from minikafka.protocol.errors import ProtocolError
from minikafka.protocol.json_form import to_json
from minikafka.protocol.topic_names import (
    CONSUMER_OFFSETS_TOPIC,
    SHARE_GROUP_STATE_TOPIC,
    TRANSACTION_STATE_TOPIC,
)
from minikafka.records.coordinator_json import value_json
from minikafka.records.record import Record

if TYPE_CHECKING:
    from minikafka.operations.schema_codecs import Codec
    from minikafka.operations.schema_codecs.documents import Document, Part

NUMBERS: Final = {"int32": ">i", "int64": ">q", "double": ">d"}
FORMATS: Final = ("", "text", "json", "hex", "registry", *NUMBERS)
"""The display formats. The empty string selects automatic detection."""

INTERNAL_TOPICS: Final = {
    CONSUMER_OFFSETS_TOPIC: GROUP,
    TRANSACTION_STATE_TOPIC: TRANSACTION,
    SHARE_GROUP_STATE_TOPIC: SHARE,
}

PARSED_MAX_BYTES: Final = 8 << 20
"""The size of the largest key or value that is parsed. Parsed data needs up to 30 times as much
memory.
"""
HEX_MAX_BYTES: Final = 1 << 20
_CONTROL_BYTES: Final = re.compile(rb"[\x00-\x08\x0e-\x1a\x1c-\x1f\x7f]")


class Decoded(NamedTuple):
    """A decoded key, value or header: its text, and the name of the format that was used to decode
    it.

    Text that looks like JSON is labelled "JSON" without being validated, so that searches stay
    fast. In the hex format, the text covers at most `HEX_MAX_BYTES` of the data. `source` is set
    only if the data was decoded with a schema.
    """

    text: str
    format: str
    is_json: bool = False
    note: str = ""
    source: tuple[Codec, Document, bytes] | None = None
    """The codec, its result, and the payload that it decoded."""


class Decoder:
    """Decodes the records of one topic. A subclass can add schemas."""

    def __init__(
        self, topic: str, key_format: str = "", value_format: str = "", headers_format: str = ""
    ) -> None:
        self.formats = {"key": key_format, "value": value_format, "headers": headers_format}
        self._internal = INTERNAL_TOPICS.get(topic)
        self.warning = ""
        """The first warning about a key or value that was decoded with its schema."""

    @property
    def problem(self) -> str:
        """The reason why some records could not be decoded with their schemas, if there is one."""
        return ""

    async def prepare(self, records: Sequence[Record]) -> None:
        """Fetch the schemas that `part` needs for the records."""

    def _with_schema(self, record: Record, part: Part) -> Decoded | None:
        """Decode a key or value that has a schema. A ValueError becomes a note on the raw data."""
        return None

    def part(self, record: Record, part: Part) -> Decoded | None:
        """Decode a record's key or value. Return None if it is null."""
        data, wanted = record.key if part == "key" else record.value, self.formats[part]
        if data is None:
            return None
        note = ""
        try:
            if self._internal and not wanted:
                return _coordinator_part(self._internal, record, part)
            if decoded := self._with_schema(record, part):
                return decoded
        except ValueError as error:
            note = sentence(str(error))
        decoded = decode(data, wanted)
        if part == "key" and not wanted and decoded.format == "hex" and len(data) in (4, 8):
            # These are the keys of Java's serializers.
            decoded = decode(data, f"int{8 * len(data)}")
        return decoded._replace(note=note) if note else decoded

    def header(self, data: bytes | None) -> Decoded | None:
        return None if data is None else decode(data, self.formats["headers"])


def decode(data: bytes, wanted: str) -> Decoded:
    """Decode bytes for display without using a schema. `wanted` names the display format, such as
    "json" or "hex". If `wanted` is empty, the format is detected from the data.
    """
    note = ""
    if wanted in NUMBERS:
        if len(data) == struct.calcsize(layout := NUMBERS[wanted]):
            return Decoded(str(struct.unpack(layout, data)[0]), wanted)
        note = f"The data is not a valid {wanted}, because it has {len(data)} bytes."
    elif wanted != "hex":
        try:
            text = data.decode()
        except UnicodeDecodeError:
            note = "The data is not valid UTF-8." if wanted else ""
        else:
            if wanted == "json" or (not wanted and text.lstrip(" \t\r\n").startswith(("{", "["))):
                return Decoded(text, "JSON", True)
            if wanted or not _CONTROL_BYTES.search(data):
                return Decoded(text, "text")
    return Decoded(data[:HEX_MAX_BYTES].hex(" "), "hex", note=note)


def as_text_or_hex(data: bytes) -> Decoded:
    """Decode data as plain text, or as hex if it is binary. This is the fallback for data that
    looked like JSON but turned out to be invalid.
    """
    return decode(data, "hex" if _CONTROL_BYTES.search(data) else "text")


def sentence(text: str) -> str:
    """Return a codec's message, if there is one, with a capital letter and a full stop."""
    return text and f"{text[0].upper()}{text[1:].rstrip('.')}."


def _coordinator_part(schemas: Schemas, record: Record, part: Part) -> Decoded:
    try:
        key = schemas.decode_key(record.key or b"")
        kind = type(key).__name__.removesuffix("Key")
        if part == "key":
            document = {"type": kind, **to_json(key, 0)}
        else:
            document = value_json(*schemas.decode_value(key.api_key, record.value or b""))
    except ProtocolError as error:
        raise ValueError(f"The coordinator's record could not be decoded: {error}") from None
    return Decoded(json.dumps(document, ensure_ascii=False), kind, True)
