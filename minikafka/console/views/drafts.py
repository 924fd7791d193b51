"""Request handlers that provide the initial content of the form for writing or editing a record."""

from __future__ import annotations

from collections import Counter
from typing import Final

from minikafka.console.arguments import Arguments, Json, RequestError
from minikafka.console.reading.decoding import Decoder
from minikafka.console.reading.entries import PARTS, Part
from minikafka.console.reading.formats import show
from minikafka.console.reading.registry import split_prefix
from minikafka.console.views.records import decoder_for, named_entry
from minikafka.console.views.writing import chosen_codec
from minikafka.console.watching.session import Session
from minikafka.operations.schema_codecs import Codec
from minikafka.records.record import Record

_EDITED_CHARACTERS: Final = 1 << 20
_EDITED_HEADERS: Final = 100


async def draft(session: Session, arguments: Arguments) -> Json:
    """Return a record's key, value and headers for the console's edit form, in the format that the
    route `record/resend` accepts.

    The key, the value or the list of headers is null if it is too large to be edited.
    """
    record = (await named_entry(session, arguments)).record
    decoder = decoder_for(session, arguments)
    await decoder.prepare([record])
    return {part: _part(decoder, record, part) for part in PARTS} | {"headers": _headers(record)}


async def schema(session: Session, arguments: Arguments) -> Json:
    """Describe the schema that the route `record/write` would use to encode a record's key or
    value. The `part` argument is either `key` or `value`.
    """
    part: Part = "key" if arguments.choice("part", PARTS) == "key" else "value"
    codec = await chosen_codec(session, arguments, arguments.text("name"), part)
    try:
        example = codec.example(arguments.text(f"{part}Message", "") or None)
    except ValueError as error:
        raise RequestError(f"Schema {codec.schema_id} cannot be used: {error}.") from None
    return {"label": codec.label, "messages": codec.messages, "example": example}


def _part(decoder: Decoder, record: Record, part: Part) -> Json | None:
    data, decoded = record.key if part == "key" else record.value, decoder.part(record, part)
    shown = show(decoded, data, _EDITED_CHARACTERS, "")
    if shown is None or decoded is None:
        return {"as": "null", "text": "", "note": ""}
    if shown["isCut"]:
        return None
    text = shown["text"]
    if (codec := decoded.codec) is None:
        kind = "json" if shown["isJson"] else shown["as"]
        note = "Editing replaces carriage returns with line feeds." if "\r" in text else ""
        return {"as": kind, "text": text, "note": note}
    payload = split_prefix(record, part)[1]
    return {"as": "registry", "text": text, "schema": str(codec.schema_id)} | _encoding(
        codec, payload, decoded.text
    )


def _encoding(codec: Codec, payload: bytes, text: str) -> Json:
    """Return the Protobuf message type of a schema-encoded key or value, if it has one. The result
    also includes a warning if editing and re-encoding the data would fail or could lose fields.
    """
    try:
        message = codec.message_of(payload)
        again = codec.from_json(text, message)
    except ValueError as error:
        return {
            "note": f"Unless you change this text, it cannot be encoded with its schema: {error}."
        }
    # Only Protobuf skips unknown fields. It may encode the known ones in another order.
    is_complete = message is None or Counter(again) == Counter(payload)
    warning = "The record may have fields that its schema does not know. Editing drops them."
    return {"message": message, "note": "" if is_complete else warning}


def _headers(record: Record) -> list[Json] | None:
    size = sum(len(name) + len(data or b"") for name, data in record.headers)
    if len(record.headers) > _EDITED_HEADERS or 3 * size > _EDITED_CHARACTERS:
        return None
    return [{"name": name} | _header_value(data) for name, data in record.headers]


def _header_value(data: bytes | None) -> Json:
    if data is None:
        return {"valueAs": "null", "value": ""}
    # A one-line field cannot hold line breaks, so such text is edited as hex too.
    if (text := data.decode(errors="surrogateescape")).isprintable():
        return {"valueAs": "text", "value": text}
    return {"valueAs": "hex", "value": data.hex(" ")}
