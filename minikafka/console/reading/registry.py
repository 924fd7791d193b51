"""Looks up the schemas of the records that the console reads for one HTTP request."""

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from minikafka.operations.schema_codecs import SchemaCodecs
from minikafka.operations.schema_codecs.documents import PARTS, Part
from minikafka.operations.schema_codecs.records import SchemaLookups, framed_part, subject_of
from minikafka.operations.selecting.decoding import PARSED_MAX_BYTES, Decoded, Decoder, sentence
from minikafka.records.record import Record
from minikafka_client import ClientError, SchemaRegistryError
from minikafka_client.schema_registry.wire_format import SchemaId

_UNKNOWN_IDS_MAX: Final = 100
"""Binary data can look like thousands of schema ids, each of which would cost a request."""
_INT64_BYTES: Final = 8


class RegistryReader:
    """Fetches schemas from the schema registry in advance, so that decoding a record never waits
    for the network.

    One HTTP request waits at most once for an unreachable registry.
    """

    def __init__(self, codecs: SchemaCodecs, topic: str) -> None:
        self._codecs = codecs
        self.lookups = SchemaLookups(codecs)
        self.subjects = {part: subject_of(topic, part) for part in PARTS}
        self._unknown: Counter[Part] = Counter()
        self._is_down = False
        self._values_have_subject: bool | None = None
        self.has_ids = dict.fromkeys(PARTS, False)
        """Whether any key or value of the records that were prepared has a schema id."""

    async def prepare(self, records: Sequence[Record], part: Part) -> None:
        """Look up the schemas of the records' keys or values."""
        for record in records:
            try:
                if framed := framed_part(record, part):
                    self.has_ids[part] = True
                    if not self._is_down:
                        await self._look_up(framed[0], record, part)
            except ValueError:
                self.has_ids[part] = True  # Decoding the record reports its malformed header.
            except ClientError as error:
                self._unknown[part] += 1
                self.lookups.problem, self._is_down = str(error), error.retriable

    def may_be_number(self, record: Record, part: Part) -> bool:
        """Return whether a key or value that cannot be decoded is probably a 64-bit integer. Most
        positive ones start like a schema id.
        """
        size = len(getattr(record, part))
        return size == _INT64_BYTES and (part == "key" or not self._values_have_subject)

    async def _look_up(self, schema_id: SchemaId, record: Record, part: Part) -> None:
        subject = self.subjects[part]
        if not self.lookups.has_tried(schema_id, subject):
            if self._unknown[part] < _UNKNOWN_IDS_MAX:
                self._unknown[part] += not await self.lookups.look_up(schema_id, subject)
            elif part == "value" and not self.may_be_number(record, part):
                self.lookups.problem = "too many values have unknown schema ids to look up more"
        if (
            self._values_have_subject is None
            and part == "value"
            and self.may_be_number(record, part)
        ):
            # If the registry does not answer, the notes on undecodable values stay.
            self._values_have_subject = True
            with suppress(SchemaRegistryError):
                self._values_have_subject = await self._codecs.has_subject(subject)


class RegistryDecoder(Decoder):
    """Decodes the records of one topic for one HTTP request.

    Call `prepare` to fetch the records' schemas, and then `part` to decode each key or value.
    """

    def __init__(self, topic: str, codecs: SchemaCodecs | None, *formats: str) -> None:
        super().__init__(topic, *formats)
        self._registry = None if codecs is None or self._internal else RegistryReader(codecs, topic)

    @property
    def problem(self) -> str:
        return self._registry.lookups.problem if self._registry else ""

    async def prepare(self, records: Sequence[Record]) -> None:
        for part in PARTS:
            if self._registry and self.formats[part] in ("", "registry"):
                await self._registry.prepare(records, part)

    def _with_schema(self, record: Record, part: Part) -> Decoded | None:
        registry, wanted = self._registry, self.formats[part]
        if registry is None or wanted not in ("", "registry"):
            return None
        try:
            decoded = _registry_part(registry, record, part) if registry.has_ids[part] else None
        except ValueError:
            if wanted or self.problem or not registry.may_be_number(record, part):
                raise
            return None
        if decoded:
            self.warning = self.warning or decoded.note
        elif wanted:
            raise ValueError("The data has no schema id.")
        return decoded


def _registry_part(registry: RegistryReader, record: Record, part: Part) -> Decoded | None:
    if not (framed := framed_part(record, part)):
        return None
    schema_id, payload = framed
    if len(payload) > PARSED_MAX_BYTES:
        raise ValueError("The data is too large to be decoded with its schema.")
    codec, found = registry.lookups.decode(schema_id, payload, registry.subjects[part])
    return Decoded(found.text, codec.label, True, sentence(found.warning), (codec, found, payload))
