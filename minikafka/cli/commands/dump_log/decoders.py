"""Decodes the records of Kafka's internal topics into the JSON that kafka-dump-log prints.

A decoder takes a record and returns a (key, payload) pair. Each element is a JSON object, `DELETED`
for a tombstone, an explanatory sentence for an unknown record type, or None if there is nothing to
print.
"""

import re
from collections.abc import Callable
from typing import Any, Final

from minikafka.protocol.coordinator_records import GROUP, SHARE, TRANSACTION, Schemas
from minikafka.protocol.errors import ProtocolError, UnsupportedVersion
from minikafka.protocol.json_form import to_json
from minikafka.protocol.metadata_records import decode_record
from minikafka.records.coordinator_json import value_json
from minikafka.records.record import Record

Shown = dict[str, Any] | str | None
Decoder = Callable[[Record], tuple[Shown, Shown]]

DELETED: Final = "<DELETE>"


def decoder_named(name: str) -> Decoder:
    return _DECODERS[name]


def _coordinator(schemas: Schemas) -> Decoder:
    """Return a decoder for the records of an internal topic in which a coordinator stores its
    state. In these topics, each key starts with a record type and each value starts with a version.
    """

    def decode_entry(record: Record) -> tuple[Shown, Shown]:
        if record.key is None:
            raise ProtocolError(f"the record at offset {record.offset} has no key")
        try:
            key = schemas.decode_key(record.key)
        except UnsupportedVersion:
            number = int.from_bytes(record.key[:2], "big")
            return f"Unknown record type {number} at offset {record.offset}, skipping.", None
        shown: Shown = {"type": str(key.api_key), "data": to_json(key, 0)}
        if record.value is None:
            return shown, DELETED
        value, version = schemas.decode_value(key.api_key, record.value)
        return shown, {"version": str(version), "data": value_json(value, version)}

    return decode_entry


def _metadata(record: Record) -> tuple[Shown, Shown]:
    if record.value is None:
        raise ProtocolError(f"the record at offset {record.offset} has no value")
    message, version = decode_record(record.value)
    name = re.sub(r"\B(?=[A-Z])", "_", type(message).__name__).upper()
    return None, {"type": name, "version": version, "data": to_json(message, version)}


_DECODERS: Final[dict[str, Decoder]] = {
    "offsets": _coordinator(GROUP),
    "transaction-log": _coordinator(TRANSACTION),
    "share-group-state": _coordinator(SHARE),
    "cluster-metadata": _metadata,
}
