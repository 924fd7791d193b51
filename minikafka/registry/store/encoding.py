"""Converts the registry's records to and from the JSON format that Confluent's registry stores.

The fields of a record's key must always be written in the same order, because compaction compares
keys as bytes.
"""

import json
from base64 import b64decode
from typing import Any, Final, assert_never
from uuid import UUID

from minikafka.registry.core.content import AVRO, NUMBER_MAX, Content, Json, Reference, canonical
from minikafka.registry.core.records import (
    ClearSubject,
    DeleteSubject,
    HighestIds,
    Record,
    RemoveVersion,
    SetConfig,
    SetMode,
    Version,
)
from minikafka.registry.core.settings import CONFIG_FIELDS
from minikafka.registry.core.subjects import GLOBAL, qualified

_ENCODER: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"))
RESUME_KEY: Final = b'{"magic":0,"keytype":"NOOP"}'
"""The key of the `HighestIds` record with which writing resumes after batches were lost.

That record may be based on an outdated state, so compaction must not take it for the usual one.
"""
_VERSION_FIELDS: Final = frozenset(
    {"subject", "version", "id", "deleted"}
    | {"schemaType", "references", "metadata", "ruleSet", "schema"}
)


def encode_key(record: Record) -> bytes:
    key: Json
    match record:
        case Version() | RemoveVersion():
            key = {"keytype": "SCHEMA", "subject": record.subject, "version": record.version}
            return _bytes({**key, "magic": 1})
        case DeleteSubject():
            key = {"keytype": "DELETE_SUBJECT", "subject": record.subject}
        case ClearSubject():
            key = {"keytype": "CLEAR_SUBJECT", "subject": record.scope or None}
        case SetConfig():
            key = {"keytype": "CONFIG", "subject": record.scope or None}
        case SetMode():
            key = {"keytype": "MODE", "subject": record.scope or None}
        case HighestIds():
            key = {"keytype": "NOOP"}  # Other registries ignore the value of this key.
        case _:
            assert_never(record)
    return _bytes({**key, "magic": 0})


def encode_value(record: Record) -> bytes | None:
    match record:
        case Version():
            head = {"subject": record.subject, "version": record.version, "id": record.id}
            fields = {**head, **record.other_fields, **record.content.to_json()}
            return _bytes({**fields, "deleted": record.is_deleted})
        case RemoveVersion():
            return None
        case DeleteSubject():
            return _bytes({"subject": record.subject, "version": record.version})
        case ClearSubject():
            return _scoped(record.scope, {})
        case SetConfig():
            return None if record.config is None else _scoped(record.scope, record.config)
        case SetMode():
            return None if record.mode is None else _scoped(record.scope, {"mode": record.mode})
        case HighestIds():
            return _bytes({"highestIds": record.ids})
        case _:
            assert_never(record)


def _scoped(scope: str, fields: Json) -> bytes:
    return _bytes(fields if scope == GLOBAL else {"subject": scope, **fields})


def _bytes(document: Json) -> bytes:
    return _ENCODER.encode(document).encode()


def decode(key: bytes | None, value: bytes | None, *, is_foreign: bool = False) -> Record | None:
    """Decode the key and the value of a Kafka record from the registry's topic.

    Return None for a kind of record that this registry does not use. Raises ValueError if the
    record is malformed.
    """
    try:
        fields = _typed(json.loads((key or b"{}").decode()), dict)
        # Karapace deletes with an empty value.
        document = _typed(json.loads(value.decode()) or {}, dict) if value else {}
        return _record(fields, document, is_foreign=is_foreign)
    except (KeyError, TypeError, OverflowError, RecursionError) as error:
        raise ValueError(f"{type(error).__name__}: {error}") from None


def _record(key: Json, value: Json, *, is_foreign: bool) -> Record | None:
    subject = qualified(_typed(key.get("subject") or GLOBAL, str))
    subject.encode()  # JSON can express lone surrogates, which a response cannot contain.
    match key.get("keytype"):
        case "SCHEMA" if value:
            return _version(subject, _number(key["version"]), value, is_foreign=is_foreign)
        case "SCHEMA":
            return RemoveVersion(subject, _number(key["version"]))
        case "DELETE_SUBJECT" if value:
            return DeleteSubject(subject, _number(value["version"]))
        case "CLEAR_SUBJECT" if value or subject == GLOBAL:
            return ClearSubject(subject)
        case "CONFIG":
            config: Json = {
                name: _typed(each, CONFIG_FIELDS.get(name, object))
                for name, each in value.items()
                if name != "subject" and each is not None
            }
            return SetConfig(subject, config or None)
        case "MODE":
            return SetMode(subject, _typed(value["mode"], str) if value else None)
        case "NOOP" if "highestIds" in value:
            ids = _typed(value["highestIds"], dict)
            return HighestIds({context: _number(each) for context, each in ids.items()})
    return None


def _version(subject: str, number: int, value: Json, *, is_foreign: bool) -> Version:
    references = tuple(
        Reference(_typed(each["name"], str), _typed(each["subject"], str), int(each["version"]))
        for each in value.get("references") or ()
    )
    content = Content(
        _typed(value.get("schemaType") or AVRO, str),
        _typed(value["schema"], str),
        references,
        canonical(_typed(value.get("metadata") or {}, dict)),
        canonical(_typed(value.get("ruleSet") or {}, dict)),
    )
    others = {name: each for name, each in value.items() if name not in _VERSION_FIELDS}
    schema_id, is_deleted = _number(value["id"]), bool(value.get("deleted"))
    guid = _stored_guid(others) or content.guid
    return Version(subject, number, schema_id, content, guid, is_deleted, is_foreign, others)


def _stored_guid(fields: Json) -> str | None:
    """Return the GUID that another registry implementation stored with a schema, or None.

    That GUID must be kept, because records that clients have already produced may identify their
    schema by it.
    """
    try:
        if isinstance(fields.get("guid"), str):
            return str(UUID(fields["guid"]))
        if isinstance(fields.get("md5"), str):
            return str(UUID(bytes=b64decode(fields["md5"])))
    except ValueError:
        return None
    return None


def _typed[T](value: Any, kind: type[T]) -> T:
    if not isinstance(value, kind):
        raise TypeError(f"expected {kind.__name__}, but found {type(value).__name__}")
    return value


def _number(value: Any) -> int:
    if not 0 <= _typed(value, int) <= NUMBER_MAX:
        raise ValueError(f"a schema id or version must be between 0 and {NUMBER_MAX}")
    return int(value)
