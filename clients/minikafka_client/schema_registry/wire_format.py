"""Confluent's framing: a zero byte and the schema id in four bytes (big-endian), or a one and the
schema's GUID in sixteen; then the payload. The same bytes may stand in a record header instead.
"""

from collections.abc import Sequence
from typing import Final, TypeAlias, TypeVar
from uuid import UUID

from minikafka_client.serialization.interfaces import Deserializer, SerializationContext

T_co = TypeVar("T_co", covariant=True)

SchemaId: TypeAlias = int | UUID

_ID_END: Final = 5
_GUID_END: Final = 17


def prefix(schema_id: int) -> bytes:
    """What precedes a payload of this schema."""
    return b"\0" + schema_id.to_bytes(4)


def prefix_of(data: bytes) -> bytes:
    """The magic byte with the id (a non-negative int32) or GUID; empty if the data has neither."""
    if len(data) >= _ID_END and data[0] == 0 and data[1] < 0x80:
        return data[:_ID_END]
    return data[:_GUID_END] if len(data) >= _GUID_END and data[0] == 1 else b""


def unframe(data: bytes) -> tuple[SchemaId, bytes]:
    """(schema id, payload). Raises ValueError."""
    head = prefix_of(data)
    if not head:
        raise ValueError("no magic byte and schema id: not written by a Schema Registry serializer")
    return UUID(bytes=head[1:]) if head[0] else int.from_bytes(head), data[len(head) :]


class FramedDeserializer(Deserializer[T_co]):
    """Finds the schema id where Confluent's deserializers do: in a header, else in the payload."""

    def with_headers(
        self,
        data: bytes,
        headers: Sequence[tuple[str, bytes | None]],
        context: SerializationContext,
    ) -> bytes:
        """The payload behind the last `__key_schema_id` or `__value_schema_id`, if there is one."""
        wanted = f"__{context.field}_schema_id"
        for name, head in reversed(headers):
            if name == wanted:
                if head is None:
                    break
                return head + data if prefix_of(head) else b""
        return data
