"""Request handlers that provide the initial content of the form for writing or editing a record."""

from collections import Counter
from http import HTTPStatus
from typing import Final

from minikafka.console.arguments import Arguments, Json, RequestError
from minikafka.console.reading.formats import show
from minikafka.console.views.dead_letters import as_resent
from minikafka.console.views.records import decoder_for, named_entry
from minikafka.console.views.writing import chosen_codec
from minikafka.console.watching.session import Session
from minikafka.operations.dead_letters.compaction import guard_compacted
from minikafka.operations.schema_codecs import Codec
from minikafka.operations.schema_codecs.documents import PARTS, Document, Part
from minikafka.operations.selecting.decoding import Decoder
from minikafka.records.record import Record

_EDITED_CHARACTERS: Final = 1 << 20
_EDITED_HEADERS: Final = 100


async def draft(session: Session, arguments: Arguments) -> Json:
    """Return a record's key, value and headers for the console's edit form, in the format that the
    route `record/resend` accepts.

    The key, the value or the list of headers is null if it is too large to be edited. The field
    `compactionWarning` says why a resend to the proposed topic would need `allowCompacted`.
    """
    source = await as_resent(session, await named_entry(session, arguments))
    record, decoder = source.record, decoder_for(session, arguments, source.topic)
    await decoder.prepare([record])
    parts: Json = {part: _part(decoder, record, part) for part in PARTS}
    about = {"topic": source.topic, "note": source.note, "isRestored": source.is_restored}
    # A dead letter's topic may be gone. The guard would then say that it may be compacted.
    targets = {source.topic} & (await session.topology()).topics.keys()
    warning = await guard_compacted(await session.survey(), targets, is_allowed=True)
    return parts | about | {"headers": _headers(record), "compactionWarning": warning}


async def schema(session: Session, arguments: Arguments) -> Json:
    """Describe the schema that the route `record/write` would use to encode a record's key or
    value. The `part` argument is either `key` or `value`. If the registry has no such schema, the
    `example` is null, and the `label` says so.
    """
    part: Part = "key" if arguments.choice("part", PARTS) == "key" else "value"
    try:
        codec = await chosen_codec(session, arguments, arguments.text("name"), part)
    except RequestError as error:
        if error.status != HTTPStatus.NOT_FOUND:
            raise
        return {"label": str(error), "messages": [], "example": None}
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
    if decoded.source is None:
        kind = "json" if shown["isJson"] else shown["as"]
        note = "Editing replaces carriage returns with line feeds." if "\r" in text else ""
        return {"as": kind, "text": text, "note": note}
    codec, document, payload = decoded.source
    note = f"{decoded.note} {_editing_note(codec, document, payload)}".strip()
    schema = {"schema": str(codec.schema_id), "message": document.message}
    return {"as": "registry", "text": text, **schema, "note": note}


def _editing_note(codec: Codec, document: Document, payload: bytes) -> str:
    """Return a warning if encoding a decoded key or value again would fail or could lose fields."""
    try:
        again = codec.encode(document)
    except ValueError as error:
        return f"Unless you change this text, it cannot be encoded with its schema: {error}."
    # Only Protobuf skips unknown fields. It may encode the known ones in another order.
    if document.message is None or Counter(again.indexes + again.data) == Counter(payload):
        return ""
    return "The record may have fields that its schema does not know. Editing drops them."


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
