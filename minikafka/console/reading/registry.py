"""Decodes Avro, Protobuf and JSON Schema data that was written with a schema registry."""

from __future__ import annotations

import json
from typing import Any

from minikafka.records.record import Headers
from minikafka_client import ClientError
from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.reading import RegistryDeserializer
from minikafka_client.schema_registry.wire_format import SchemaId, prefix_of, unframe
from minikafka_client.serializers import SerializationContext


class RegistryReader:
    """Uses a schema registry to decode the records that the console returns for one HTTP request.

    Failed schema lookups are cached, so that the request waits only once for an unreachable
    registry.
    """

    def __init__(self, registry: SchemaRegistry) -> None:
        self._registry = registry
        self._failures: dict[SchemaId | None, str] = {}
        self._avro: RegistryDeserializer[Any] | None = None

    async def decode(
        self, data: bytes, headers: Headers, context: SerializationContext
    ) -> tuple[str, str] | None:
        """Decode a record's key or value with its registered schema. Return a label with the
        schema's type and id, and the decoded data as JSON text.

        Return None if the data has no schema id. Raises ValueError if decoding fails.
        """
        head = dict(headers).get(f"__{context.field}_schema_id") or b""
        if not prefix_of(data := head + data):
            return None
        schema_id, payload = unframe(data)
        if failure := self._failures.get(schema_id) or self._failures.get(None):
            raise ValueError(failure)
        try:
            subject = f"{context.topic}-{context.field}"
            kind = (await self._registry.get_schema(schema_id, subject)).schema_type
            if kind == "AVRO":
                text = await self._avro_text(data, context)
            else:
                text = _protobuf_text(payload) if kind == "PROTOBUF" else _checked(payload.decode())
        except ClientError as error:
            failure = self._failures[None if error.retriable else schema_id] = str(error)
            raise ValueError(failure) from error
        # As in the SDK, a decoder may raise any exception.
        except Exception as error:  # noqa: BLE001
            raise ValueError(
                f"The data could not be decoded with schema {schema_id}: {error}"
            ) from None
        return f"{kind.capitalize()}, schema {schema_id}", text

    async def _avro_text(self, data: bytes, context: SerializationContext) -> str:
        from minikafka_client.schema_registry.avro import AvroDeserializer

        self._avro = self._avro or AvroDeserializer(self._registry)
        await self._avro.prepare([data], context)
        return json.dumps(self._avro.deserialize(data, context), ensure_ascii=False, default=_plain)


def _protobuf_text(payload: bytes) -> str:
    """Convert a Protobuf message to JSON that is keyed by field number.

    Field names are not available, because they would require compiling the schema.
    """
    # If protobuf is missing, this import raises an error that names the extra to install.
    from minikafka_client.schema_registry.message_indexes import read_indexes

    return json.dumps(_fields(read_indexes(payload)[1]), ensure_ascii=False, default=_plain)


def _fields(message: bytes) -> dict[int, object]:
    from google.protobuf.empty_pb2 import Empty
    from google.protobuf.unknown_fields import UnknownFieldSet

    values: dict[int, list[object]] = {}
    fields: Any = UnknownFieldSet(Empty.FromString(message))
    for each in fields:
        values.setdefault(each.field_number, []).append(each.data)
    return {number: found if len(found) > 1 else found[0] for number, found in values.items()}


def _checked(document: str) -> str:
    json.loads(document)
    return document


def _plain(value: object) -> str:
    """Convert a value that JSON cannot represent, such as bytes, a decimal or a date, to a
    string.
    """
    if not isinstance(value, bytes):
        return str(value)
    text = value.decode(errors="replace")
    return text if text.isprintable() and "\ufffd" not in text else value.hex(" ")
