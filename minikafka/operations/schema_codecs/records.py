"""Finds the schema of a record's key or value, and decodes or replaces that key or value."""

from functools import partial
from typing import Final

from minikafka.operations.schema_codecs.codecs import Codec, SchemaCodecs
from minikafka.operations.schema_codecs.documents import Document, Encoded, Part
from minikafka.records.json_input import Line
from minikafka.records.record import Record
from minikafka_client import ConsumerRecord, SchemaRegistryError
from minikafka_client.schema_registry import topic_name_strategy
from minikafka_client.schema_registry.lag import is_not_found
from minikafka_client.schema_registry.wire_format import (
    ID_HEADERS,
    SchemaId,
    prefix_of,
    unframe,
    with_id_from_headers,
)
from minikafka_client.serializers import SerializationContext

_LOOKUPS_KEPT: Final = 1024


def subject_of(topic: str, part: Part) -> str:
    """Return the subject that holds the schemas of a topic's keys or values by default."""
    return topic_name_strategy(SerializationContext(topic, part), None)


def framed_part(record: Record | ConsumerRecord, part: Part) -> tuple[SchemaId, bytes] | None:
    """Return the schema id and the payload of a key or value, or None if it has no schema id.

    Raises ValueError if the header for the schema id is malformed and the data has no id either.
    """
    if (data := record.key if part == "key" else record.value) is None:
        return None
    try:
        data = with_id_from_headers(data, record.headers, part)
    except ValueError:
        if not prefix_of(data):
            raise
    return unframe(data) if prefix_of(data) else None


def with_encoded[R: (Record, Line)](record: R, part: Part, codec: Codec, encoded: Encoded) -> R:
    """Return a copy of a record with a new key or value.

    If the record has a header for the schema id, the id is written there, because consumers then
    expect data without a prefix. Raises ValueError if no record may be written with the schema.
    """
    if codec.refusal:
        raise ValueError(codec.refusal)
    head, header = codec.prefix + encoded.indexes, ID_HEADERS[part]
    data = encoded.data if header in dict(record.headers) else head + encoded.data
    headers = tuple((name, head if name == header else each) for name, each in record.headers)
    record = record._replace(headers=headers)
    return record._replace(key=data) if part == "key" else record._replace(value=data)


class SchemaLookups:
    """Looks up the schemas for one command or request, and remembers failed lookups too.

    `problem` describes the last failure other than an unknown id, which any binary data can cause.
    """

    def __init__(self, codecs: SchemaCodecs) -> None:
        self._codecs = codecs
        self._found: dict[tuple[SchemaId, str], Codec | str] = {}
        self.problem = ""

    def has_tried(self, schema_id: SchemaId, subject: str) -> bool:
        return (schema_id, subject) in self._found

    async def look_up(self, schema_id: SchemaId, subject: str) -> bool:
        """Fetch a schema unless that was tried before, and return whether it is usable.

        Raises SchemaRegistryError if the registry cannot be reached or refuses the request.
        """
        if (key := (schema_id, subject)) not in self._found:
            if len(self._found) >= _LOOKUPS_KEPT:
                del self._found[next(iter(self._found))]
            try:
                lookup = partial(self._codecs.of_id, *key)
                self._found[key] = await self._codecs.registry.lag.retry_not_found(lookup)
            except SchemaRegistryError as error:
                if not is_not_found(error):
                    self._found[key] = self.problem = str(error)
                    raise
                self._found[key] = f"schema {schema_id} or one of its references was not found"
            except ValueError as error:
                self._found[key] = self.problem = f"schema {schema_id} cannot be used: {error}"
        return isinstance(self._found[key], Codec)

    def decode(self, schema_id: SchemaId, payload: bytes, subject: str) -> tuple[Codec, Document]:
        """Decode a payload whose schema was passed to `look_up`, or raise ValueError."""
        codec = self._found.get((schema_id, subject), self.problem or "the schema id is unknown")
        if isinstance(codec, str):
            raise ValueError(codec)
        try:
            return codec, codec.decode(payload)
        except ValueError as error:
            text = f"the data could not be decoded with schema {schema_id}: {error}"
            raise ValueError(text) from None
