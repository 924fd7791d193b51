"""The values that the codecs of all formats take and return."""

from typing import Final, Literal, NamedTuple

from minikafka_client.schema_registry.wire_format import SchemaId

Part = Literal["key", "value"]
PARTS: Final[tuple[Part, ...]] = ("key", "value")


class Document(NamedTuple):
    """A record's key or value as JSON text, with what is known about its encoding."""

    text: str
    schema_id: SchemaId | None = None
    message: str | None = None
    """The full name of the Protobuf message type."""
    indexes: tuple[int, ...] = ()
    """The writer's Protobuf message indexes, if the codec would write other ones."""
    is_avro_json: bool | None = None
    """Whether the text is in Avro's standard JSON encoding, or None if that is not known."""
    warning: str = ""
    """Why the text may be incomplete or wrong."""
    original: bytes = b""
    """The payload, if it had to be repaired, so that a copy can keep its exact bytes."""


class Encoded(NamedTuple):
    """An encoded document. `indexes` holds the Protobuf message indexes that follow the schema id,
    and `warning` says how else the document could have been read.
    """

    data: bytes
    indexes: bytes = b""
    warning: str = ""
