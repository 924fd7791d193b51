"""Uses a schema registry to decode the keys and values that `minikafka consume` prints.

Data that cannot be decoded is printed unchanged. If the registry is unavailable, however, the
command stops. Otherwise it would commit the offsets of records that a later run could decode.
"""

from __future__ import annotations

from argparse import Namespace
from functools import partial
from typing import Final

from minikafka.cli.connecting.client_configs import Arguments
from minikafka.cli.connecting.schema_registry import explained, new_registry
from minikafka.cli.exits import ToolError
from minikafka.cli.notation.decoded_records import (
    FIELDS,
    Document,
    Field,
    decoded_json,
    header_name,
)
from minikafka.cli.terminal.output import print_message
from minikafka.operations.schema_codecs import Codec, SchemaCodecs
from minikafka.records.json_text import compact
from minikafka_client import ConsumerRecord
from minikafka_client.errors import SchemaRegistryError
from minikafka_client.schema_registry.lag import is_not_found
from minikafka_client.schema_registry.wire_format import SchemaId, prefix_of, unframe

_FAILURES_SHOWN: Final = 10
_UNUSABLE_KEPT: Final = 1024


class Decoder:
    """Decodes record keys and values to JSON text, using a schema registry. `failures` is the
    number of keys and values that could not be decoded.
    """

    def __init__(self, options: Namespace, arguments: Arguments) -> None:
        self.failures = 0
        self._registry = new_registry(options, arguments)
        self._codecs = SchemaCodecs(self._registry)
        self._fields = [field for field in FIELDS if options.decode in (None, "both", field)]
        self._unusable: dict[tuple[SchemaId, str], str] = {}
        self._has_seen_plain_value = False

    async def close(self) -> None:
        await self._registry.close()
        if self.failures > _FAILURES_SHOWN:
            print_message(f"minikafka consume: {self.failures} keys and values were not decoded")

    async def json_line(self, record: ConsumerRecord) -> bytes:
        """Return the line that `--json` prints for a record."""
        return decoded_json(record, await self._documents(record)).encode() + b"\n"

    async def with_text(self, record: ConsumerRecord) -> ConsumerRecord:
        """Return the record with JSON text in place of its encoded key and value."""
        texts = {name: each.text.encode() for name, each in (await self._documents(record)).items()}
        return record._replace(
            key=texts.get("key", record.key), value=texts.get("value", record.value)
        )

    async def _documents(self, record: ConsumerRecord) -> dict[Field, Document]:
        documents = {}
        for field in self._fields:
            if (data := getattr(record, field)) is None:
                continue
            data = (dict(record.headers).get(header_name(field)) or b"") + data
            if prefix_of(data):
                try:
                    documents[field] = await self._decode(data, f"{record.topic}-{field}")
                except ValueError as error:
                    self.failures += 1
                    if self.failures <= _FAILURES_SHOWN:
                        _report(record, f"the {field} is printed unchanged: {error}")
            elif field == "value" and not self._has_seen_plain_value:
                self._has_seen_plain_value = True
                _report(record, "values without a schema id, like this one, are printed unchanged")
        return documents

    async def _decode(self, data: bytes, subject: str) -> Document:
        schema_id, payload = unframe(data)
        codec = await self._codec(schema_id, subject)
        try:
            # White space in a JSON Schema document could contain the delimiter of the records.
            text = compact(codec.to_json(payload))
            return Document(text, schema_id, codec.message_of(payload))
        except ValueError as error:
            raise ValueError(f"it does not match schema {schema_id}: {error}") from None

    async def _codec(self, schema_id: SchemaId, subject: str) -> Codec:
        if (reason := self._unusable.get((schema_id, subject))) is None:
            try:
                lookup = partial(self._codecs.of_id, schema_id, subject)
                return await self._registry.lag.retry_not_found(lookup)
            except SchemaRegistryError as error:
                if not is_not_found(error):
                    raise ToolError(explained(error)) from error
                reason = f"the registry does not have schema {schema_id} or one of its references"
            except ValueError as error:
                reason = f"schema {schema_id} cannot be used: {error}"
            if len(self._unusable) >= _UNUSABLE_KEPT:
                self._unusable.clear()
            self._unusable[schema_id, subject] = reason
        raise ValueError(reason)


def _report(record: ConsumerRecord, text: str) -> None:
    print_message(f"minikafka consume: {record.topic}-{record.partition}@{record.offset}: {text}")
