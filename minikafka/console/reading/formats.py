"""Converts keys, values and headers to readable text.

Data that does not match the requested format is shown as text or hex, with a note that explains
why.
"""

from __future__ import annotations

import json
import re
import struct
from codecs import getincrementaldecoder
from typing import Final, Literal

from minikafka.console.arguments import Json, long
from minikafka.console.reading.entries import Entry
from minikafka.console.reading.registry import RegistryReader
from minikafka.records.control import ControlType, decode_control_key
from minikafka.records.errors import CorruptRecordError
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.serializers import SerializationContext

_NUMBERS: Final = {"int32": ">i", "int64": ">q", "double": ">d"}
FORMATS: Final = ("", "text", "json", "hex", "registry", *_NUMBERS)
"""The display formats. The empty string selects automatic detection of text, JSON and, if a schema
registry is configured, the registry's wire format.
"""

_HEADERS_SHOWN: Final = 100
_HEADER_CHARACTERS: Final = 1000
_BINARY: Final = re.compile(r"[\x00-\x08\x0e-\x1a\x1c-\x1f\x7f]")
_JSON_TOKEN: Final = re.compile(
    r'"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}\[\],:]|[^\s{}\[\],:]+'
)
_MARKERS: Final[dict[int, str]] = {
    ControlType.COMMIT: "The transaction is committed.",
    ControlType.ABORT: "The transaction is aborted.",
}


class Presenter:
    """Formats records for the response to one HTTP request. Each key and value is truncated to the
    length given by `characters`.
    """

    def __init__(
        self,
        registry: SchemaRegistry | None,
        characters: int,
        key_format: str,
        value_format: str,
        headers_format: str,
    ) -> None:
        self._registry = None if registry is None else RegistryReader(registry)
        self._characters = characters
        self._formats = {"key": key_format, "value": value_format}
        self._headers_format = headers_format

    async def describe(self, entry: Entry) -> Json:
        record, batch = entry.record, entry.batch
        is_marker = entry.kind == "marker"
        return {
            "partition": entry.topic_partition.partition,
            "offset": long(record.offset),
            "timestamp": long(record.timestamp),
            "kind": entry.kind,
            "producer": None if batch.producer_id < 0 else long(batch.producer_id),
            "epoch": batch.partition_leader_epoch,
            "key": None if is_marker else await self._part(entry, "key"),
            "value": _marker(entry) if is_marker else await self._part(entry, "value"),
            "headers": [
                (name[:_HEADER_CHARACTERS], show(value, self._headers_format, _HEADER_CHARACTERS))
                for name, value in record.headers[:_HEADERS_SHOWN]
            ],
            "headerCount": entry.header_count,
        }

    async def _part(self, entry: Entry, field: Literal["key", "value"]) -> Json | None:
        data = entry.record.key if field == "key" else entry.record.value
        size_bytes, wanted, note = entry.sizes[field == "value"], self._formats[field], ""
        if data and self._registry and wanted in ("", "registry") and len(data) == size_bytes:
            context = SerializationContext(entry.topic_partition.topic, field)
            try:
                decoded = await self._registry.decode(data, entry.record.headers, context)
            except ValueError as error:
                note = str(error)
            else:
                if decoded is not None:
                    name, text = decoded
                    return _shown(
                        indented(text, self._characters), name, size_bytes, self._characters
                    )
                note = "The data has no schema id." if wanted else ""
        shown = show(data, wanted, self._characters, size_bytes)
        return shown and shown | {"note": note or shown["note"]}


def show(data: bytes | None, wanted: str, characters: int, size_bytes: int = 0) -> Json | None:
    """Return a JSON object that presents a record's key, value or header in the display format
    `wanted`, or None if `data` is None.

    Data that does not fit the format is shown as text or hex. If `data` has been truncated,
    `size_bytes` is its original size.
    """
    if data is None:
        return None
    size_bytes, note = max(size_bytes, len(data)), ""
    if layout := _NUMBERS.get(wanted):
        if size_bytes == struct.calcsize(layout):
            return _shown(str(struct.unpack(layout, data)[0]), wanted, size_bytes, characters)
        note = f"The data is not a valid {wanted}, because it has {size_bytes} bytes."
    elif wanted != "hex":
        is_whole = size_bytes == len(data)
        try:
            text = getincrementaldecoder("utf-8")().decode(data, final=is_whole)
        except UnicodeDecodeError:
            note = "The data is not valid UTF-8." if wanted else ""
        else:
            may_be_json = wanted == "json" or (not wanted and text.lstrip().startswith(("{", "[")))
            if may_be_json and is_whole and _is_json(text):
                return _shown(indented(text, characters), "JSON", size_bytes, characters)
            if wanted or not _BINARY.search(text):
                note = "The data is not valid JSON." if wanted == "json" and is_whole else ""
                return _shown(text, "text", size_bytes, characters, note)
    return _shown(data[:characters].hex(" "), "hex", size_bytes, characters, note)


def indented(document: str, characters: int) -> str:
    """Indent a valid JSON document, stopping once the result is longer than `characters`.

    The function works on the text, because parsing the document would round numbers.
    """
    pieces: list[str] = []
    depth = length = 0
    for token in _JSON_TOKEN.finditer(document):
        text = token[0]
        depth += (text in ("{", "[")) - (text in ("}", "]"))
        line = "\n" + "  " * depth
        laid_out = {"{": "{" + line, "[": "[" + line, ",": "," + line, ":": ": "}.get(text, text)
        pieces.append(line + text if text in ("}", "]") else laid_out)
        length += len(pieces[-1])
        if length > characters:
            break
    return "".join(pieces)


def _is_json(text: str) -> bool:
    try:
        # The hooks discard the parsed values to save memory.
        json.loads(text, parse_int=len, parse_float=len, object_pairs_hook=len)
    except (ValueError, RecursionError):
        return False
    return True


def _shown(text: str, name: str, size_bytes: int, characters: int, note: str = "") -> Json:
    is_cut = len(text) > characters
    return {
        "text": text[:characters],
        "as": name,
        "bytes": size_bytes,
        "isCut": is_cut,
        "note": note,
    }


def _marker(entry: Entry) -> Json:
    try:
        text = _MARKERS.get(decode_control_key(entry.record.key), "A control record.")
    except CorruptRecordError as error:
        text = str(error)
    return _shown(text, "marker", entry.sizes[1], len(text))
