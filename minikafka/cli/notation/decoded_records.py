"""The format of the JSON lines that `consume --json` writes and `produce --json` reads when they
use a schema registry.

    {…, "key": "k", "keySchema": null, "value": {"id": 7}, "valueSchema": {"id": 3}}

A decoded key or value appears as a JSON document, and `keySchema` or `valueSchema` identifies its
schema. If that field is null, the key or value is written as it would be without a registry. The
documents are kept as text, because parsing them would round their numbers.
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Collection, Mapping
from uuid import UUID

from minikafka.operations.schema_codecs.documents import PARTS, Document, Part
from minikafka.records.json_input import Line, object_members, parse_record
from minikafka.records.json_records import bytes_json
from minikafka_client import ConsumerRecord


def decoded_json(record: ConsumerRecord, documents: Mapping[Part, Document]) -> str:
    """Format a record as one line of JSON. `documents` holds the decoded key, the decoded value or
    both, which are written instead of the raw bytes.
    """
    members = {
        "topic": _json(record.topic),
        "partition": _json(record.partition),
        "offset": _json(record.offset),
        "timestamp": _json(record.timestamp_ms),
    }
    for field in PARTS:
        document = documents.get(field)
        members[field] = document.text if document else _json(bytes_json(getattr(record, field)))
        members[f"{field}Schema"] = _json(document and _schema_json(document))
    members["headers"] = _json([[name, bytes_json(each)] for name, each in record.headers])
    return _object(members)


class DecodedLine:
    """One input line of `produce --json`. The methods raise ValueError if the line is invalid.

    `unlabelled` contains "key" if the line has a non-null key but no `keySchema` field, and
    likewise "value" if it has a non-null value but no `valueSchema` field.
    """

    def __init__(self, data: bytes) -> None:
        self._members = members = object_members(data.decode("utf-8-sig"))
        if "payload" in members:
            raise ValueError("the lines of `kcat -J` cannot be encoded with a schema")
        self.unlabelled = [
            field
            for field in PARTS
            if members.get(field, "null") != "null" and f"{field}Schema" not in members
        ]

    def envelope(self) -> Line:
        """Return the record that this line describes, but with a null key and a null value."""
        return self._without(PARTS)

    def split(self, encoded: Collection[Part]) -> tuple[Line, dict[Part, Document | None]]:
        """Separate the key and value that must be encoded with a schema from the rest of the
        record.

        Return the record without them, and a dictionary that maps "key" and "value" to the JSON
        documents to encode. A key or value that is sent as plain bytes stays in the record and maps
        to None. If the line has no `keySchema` or `valueSchema` field, the key or value is encoded
        only if `encoded` lists it.
        """
        documents: dict[Part, Document | None] = {}
        for field in PARTS:
            if schema := json.loads(self._members.get(f"{field}Schema", "null")):
                documents[field] = _document(field, self._members.get(field, "null"), schema)
            elif field in self.unlabelled and field in encoded:
                documents[field] = Document(self._members[field])
            elif self._members.get(field, "null") != "null":
                documents[field] = None
        return self._without([field for field in PARTS if documents.get(field)]), documents

    def _without(self, fields: Collection[Part]) -> Line:
        omitted = {*fields, "keySchema", "valueSchema"}
        rest = {name: text for name, text in self._members.items() if name not in omitted}
        return parse_record(_object(rest).encode())


def _schema_json(document: Document) -> dict[str, object]:
    schema_id, message = document.schema_id, document.message
    named = {"id": str(schema_id) if isinstance(schema_id, UUID) else schema_id}
    original = b64encode(document.original).decode()
    optional = {"message": message, "indexes": document.indexes, "original": original}
    return {**named, **{name: each for name, each in optional.items() if each}}


def _document(field: Part, text: str, schema: object) -> Document:
    if isinstance(schema, dict) and schema.keys() <= {"id", "message", "indexes", "original"}:
        match schema.get("id"), schema.get("message"), schema.get("indexes", []):
            case (int() | str() | None) as named, (str() | None) as message, list(indexes):
                schema_id = UUID(named) if isinstance(named, str) else named
                original = b64decode(str(schema.get("original") or ""))
                return Document(
                    text, schema_id, message, tuple(indexes), is_avro_json=False, original=original
                )
            case _:
                pass
    raise ValueError(f'{field}Schema must be null or have the form {{"id": 1, "message": "NAME"}}')


def _object(members: Mapping[str, str]) -> str:
    return "{" + ", ".join(f"{json.dumps(name)}: {text}" for name, text in members.items()) + "}"


def _json(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)
