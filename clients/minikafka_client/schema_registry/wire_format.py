"""Confluent's wire format, which prefixes a payload with the id of its schema.

The prefix is either a zero byte and a four-byte big-endian id, or a byte 1 and a 16-byte GUID. The
same prefix may be stored in a record header instead.
"""

from collections.abc import Sequence
from typing import Final
from uuid import UUID

from minikafka_client.serialization.interfaces import Deserializer, SerializationContext, Serializer

type SchemaId = int | UUID

ID_HEADERS: Final = {"key": "__key_schema_id", "value": "__value_schema_id"}

_ID_END: Final = 5
_GUID_END: Final = 17


def prefix(schema_id: int) -> bytes:
    """Return the five-byte prefix (a zero byte and the schema id) that Confluent's wire format puts
    before a serialized key or value.
    """
    return b"\0" + schema_id.to_bytes(4)


def prefix_of(data: bytes) -> bytes:
    """Return the magic byte and the schema id or GUID at the start of `data`.

    Return empty bytes if `data` has no valid prefix. A valid schema id is a non-negative 32-bit
    integer.
    """
    if len(data) >= _ID_END and data[0] == 0 and data[1] < 0x80:
        return data[:_ID_END]
    return data[:_GUID_END] if len(data) >= _GUID_END and data[0] == 1 else b""


def unframe(data: bytes) -> tuple[SchemaId, bytes]:
    """Split a key or value in Confluent's wire format into its schema id and its payload.

    Raise ValueError if it does not start with a schema id.
    """
    head = prefix_of(data)
    if not head:
        raise ValueError(
            "the data has no magic byte and schema id, so it was not written by a Schema "
            "Registry serializer"
        )
    return UUID(bytes=head[1:]) if head[0] else int.from_bytes(head), data[len(head) :]


def with_id_from_headers(
    data: bytes, headers: Sequence[tuple[str, bytes | None]], field: str
) -> bytes:
    """Return a key or value, preceded by the content of its last schema id header if it has one.

    For Protobuf, that header holds the message indexes too. Raise ValueError if it is malformed.
    """
    if not headers or (head := dict(headers).get(ID_HEADERS[field])) is None:
        return data
    if not prefix_of(head):
        raise ValueError(f"the header {ID_HEADERS[field]} does not hold a schema id")
    return head + data


class FramedSerializer[T](Serializer[T]):
    """A serializer that writes the schema id before the payload, so no header may name one."""

    def _stale_header(self, context: SerializationContext, kind: type) -> str:
        return ID_HEADERS[context.field]


class FramedDeserializer[T](Deserializer[T]):
    """A deserializer that finds the schema id in a header or else in the payload.

    Confluent's deserializers look in the same order.
    """

    def with_headers(
        self,
        data: bytes,
        headers: Sequence[tuple[str, bytes | None]],
        context: SerializationContext,
    ) -> bytes:
        """Return the payload, prefixed with the schema id from the headers if they contain one.

        Args:
            data: The key or value.
            headers: The record's headers. The last `__key_schema_id` or `__value_schema_id` is
                used.
            context: The topic and the field, which selects the header.
        """
        try:
            return with_id_from_headers(data, headers, context.field)
        except ValueError:
            return b""  # `deserialize` rejects this, which fails only this record.
