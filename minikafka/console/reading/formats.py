"""Formats records for display in the web console. It indents JSON, truncates long text and extracts
the fields that the user chose to show as columns.
"""

from collections.abc import Sequence
from typing import Final

from minikafka.console.arguments import Json, long
from minikafka.console.reading.entries import Entry
from minikafka.operations.selecting.decoding import (
    HEX_MAX_BYTES,
    PARSED_MAX_BYTES,
    Decoded,
    Decoder,
    as_text_or_hex,
)
from minikafka.operations.selecting.fields import Fields, Path, summary
from minikafka.records.control import ControlType, decode_control_key
from minikafka.records.errors import CorruptRecordError
from minikafka.records.json_text import check_json, indented
from minikafka.records.record import Record

_CELL_CHARACTERS: Final = 200
_HEADER_CHARACTERS: Final = 10_000
_MARKERS: Final[dict[int, str]] = {
    ControlType.COMMIT: "The transaction is committed.",
    ControlType.ABORT: "The transaction is aborted.",
}


class Presenter:
    """Formats records for the response to one HTTP request.

    Each key and value is truncated to a length of `characters`, and at most `header_count` headers
    are included for each record.
    """

    def __init__(
        self, decoder: Decoder, characters: int, header_count: int, columns: Sequence[Path] = ()
    ) -> None:
        self._decoder = decoder
        self._characters = characters
        self._header_count = header_count
        self._columns = columns

    def describe(self, entry: Entry) -> Json:
        """Return the JSON object that the web console displays for a record. The caller must first
        pass the record to `Decoder.prepare`, which fetches its schemas.
        """
        record, batch = entry.record, entry.batch
        described: Json = {
            "partition": entry.topic_partition.partition,
            "offset": long(record.offset),
            "timestamp": long(record.timestamp),
            "kind": entry.kind,
            "producer": None if batch.producer_id < 0 else long(batch.producer_id),
            "epoch": batch.partition_leader_epoch,
            "headers": self._headers(record),
            "headerCount": len(record.headers),
        }
        if entry.kind == "marker":
            return described | {"key": None, "value": _marker(record), "columns": []}
        decoder, fields = self._decoder, Fields(self._decoder, record)
        described["columns"] = [_cell(fields, path) for path in self._columns]
        key, value = decoder.part(record, "key"), decoder.part(record, "value")
        return described | {
            "key": show(key, record.key, self._characters, decoder.formats["key"]),
            "value": show(value, record.value, self._characters, decoder.formats["value"]),
        }

    def _headers(self, record: Record) -> list[tuple[str, Json | None]]:
        decoder, characters = self._decoder, min(self._characters, _HEADER_CHARACTERS)
        wanted = decoder.formats["headers"]
        return [
            (name[:characters], show(decoder.header(data), data, characters, wanted))
            for name, data in record.headers[: self._header_count]
        ]


def show(decoded: Decoded | None, data: bytes | None, characters: int, wanted: str) -> Json | None:
    """Return the JSON object that the web console displays for a decoded key, value or header.
    Return None if the key, value or header is null.
    """
    if decoded is None or data is None:
        return None
    if decoded.format == "JSON" and not _is_json(decoded.text):
        note = "The data is not valid JSON." if wanted == "json" else decoded.note
        decoded = as_text_or_hex(data)._replace(note=note)
    text = indented(decoded.text, characters) if decoded.is_json else decoded.text
    return {
        "text": text[:characters],
        "as": decoded.format,
        "isJson": decoded.is_json,
        "bytes": len(data),
        "isCut": len(text) > characters or (decoded.format == "hex" and len(data) > HEX_MAX_BYTES),
        "note": decoded.note,
    }


def _is_json(text: str) -> bool:
    if len(text) > PARSED_MAX_BYTES:
        return False
    try:
        check_json(text)
    except ValueError:
        return False
    return True


def _cell(fields: Fields, path: Path) -> str | None:
    """Return the text of the table cell that shows a record's field at `path`, or None if the
    record has no such field.
    """
    if not (values := fields.at(path)):
        return None
    text = summary(values[0] if len(values) == 1 else values)
    return text if len(text) <= _CELL_CHARACTERS else text[:_CELL_CHARACTERS] + "…"


def _marker(record: Record) -> Json | None:
    try:
        text = _MARKERS.get(decode_control_key(record.key), "A control record.")
    except CorruptRecordError as error:
        text = str(error)
    return show(Decoded(text, "marker"), record.value or b"", len(text), "")
