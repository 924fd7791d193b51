"""Looks up the schemas of the records that the console reads for one HTTP request."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from minikafka.console.reading.entries import Part
from minikafka.operations.schema_codecs import Codec, SchemaCodecs
from minikafka.records.record import Record
from minikafka_client import ClientError, SchemaRegistryError
from minikafka_client.schema_registry.lag import is_not_found
from minikafka_client.schema_registry.wire_format import prefix_of, unframe

_UNKNOWN_IDS_MAX: Final = 100
"""Binary data can look like thousands of schema ids, each of which would cost a request."""
ID_HEADERS: Final = {"key": "__key_schema_id", "value": "__value_schema_id"}
"""The headers that may hold a schema id instead of the data's prefix."""


class RegistryReader:
    """Fetches schemas from the schema registry in advance, so that decoding a record never waits
    for the network.

    Failed lookups are remembered, so one HTTP request waits at most once for an unreachable
    registry. `problem` holds the message of any failure, such as a registry outage, that may have
    kept valid records from being decoded.
    """

    def __init__(self, codecs: SchemaCodecs, topic: str) -> None:
        self._codecs = codecs
        self._topic = topic
        self._found: dict[tuple[Part, bytes], Codec | str] = {}
        self._unknown: Counter[Part] = Counter()
        self._outage = ""
        self.problem = ""
        self.has_ids: dict[Part, bool] = {"key": False, "value": False}
        """Whether any key or value of the records that were prepared last has a schema id."""

    async def prepare(self, records: Sequence[Record], part: Part) -> None:
        """Look up the schemas of the records' keys or values."""
        heads = dict.fromkeys([split_prefix(record, part)[0] for record in records])
        self.has_ids[part] = any(heads)
        for head in heads:
            if not head or (part, head) in self._found or self._outage:
                continue
            if self._unknown[part] < _UNKNOWN_IDS_MAX:
                self._found[part, head] = await self._look_up(head, part)
            elif part == "value":
                self.problem = (
                    "Too many record values have unknown schema ids, so no more ids are looked up."
                )

    def codec(self, head: bytes, part: Part) -> Codec:
        """Return the codec for the schema whose id is encoded in the bytes `head`. Raises
        ValueError if `prepare` could not fetch that schema.
        """
        found = self._found.get((part, head), self._outage or "The schema id is unknown.")
        if isinstance(found, str):
            raise ValueError(found)
        return found

    async def _look_up(self, head: bytes, part: Part) -> Codec | str:
        try:
            return await self._codecs.of_id(unframe(head)[0], f"{self._topic}-{part}")
        except (ClientError, ValueError) as error:
            self._unknown[part] += 1
            if not (isinstance(error, SchemaRegistryError) and is_not_found(error)):
                self.problem = str(error)
            if isinstance(error, ClientError) and error.retriable:
                self._outage = str(error)
            return str(error)


def split_prefix(record: Record, part: Part) -> tuple[bytes, bytes]:
    """Split a record's key or value into the bytes that encode its schema id and the payload.

    The schema id comes from a record header or from the start of the data. If there is no schema
    id, the first result is empty.
    """
    data = record.key if part == "key" else record.value
    if data is None:
        return b"", b""
    for name, value in reversed(record.headers):
        if name == ID_HEADERS[part] and (head := prefix_of(value or b"")):
            return head, data
    head = prefix_of(data)
    return head, data[len(head) :]
