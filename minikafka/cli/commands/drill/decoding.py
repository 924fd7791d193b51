"""Decodes the values of `--results-topic` that have a schema, as `consume --decode` does."""

from collections.abc import Sequence

from minikafka.operations.schema_codecs import SchemaCodecs
from minikafka.operations.schema_codecs.records import SchemaLookups, framed_part, subject_of
from minikafka.records.record import Record
from minikafka_client.schema_registry import SchemaRegistry


async def decoded_values(url: str, topic: str, records: Sequence[Record]) -> list[bytes | str]:
    """Return each value as JSON, or unchanged if it has no schema, or else why it is unreadable.

    Raises SchemaRegistryError if the registry fails, because the results are then unknown.
    """
    async with SchemaRegistry(url) as registry:
        lookups, subject = SchemaLookups(SchemaCodecs(registry)), subject_of(topic, "value")
        return [await _decoded(lookups, subject, record) for record in records]


async def _decoded(lookups: SchemaLookups, subject: str, record: Record) -> bytes | str:
    try:
        if not (framed := framed_part(record, "value")):
            return record.value or b""
        await lookups.look_up(framed[0], subject)
        return lookups.decode(*framed, subject)[1].text.encode()
    except ValueError as error:
        return str(error)
