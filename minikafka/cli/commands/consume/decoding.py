"""Decodes keys and values for `minikafka consume`, with a schema registry or a descriptor set.

Data that cannot be decoded is printed unchanged. If the registry is unavailable, however, the
command stops. Otherwise it would commit the offsets of records that a later run could decode.
"""

from argparse import Namespace
from collections.abc import Mapping
from typing import Final

from minikafka.cli.connecting.client_configs import Arguments
from minikafka.cli.connecting.schema_registry import explained, new_registry
from minikafka.cli.exits import ToolError
from minikafka.cli.notation.decoded_records import decoded_json
from minikafka.cli.notation.record_format import Format
from minikafka.cli.terminal.output import json_line, print_message
from minikafka.operations.schema_codecs import Codec, SchemaCodecs
from minikafka.operations.schema_codecs.documents import PARTS, Document, Part
from minikafka.operations.schema_codecs.records import SchemaLookups, framed_part, subject_of
from minikafka.records.json_text import compact
from minikafka_client import ConsumerRecord, SchemaRegistryError
from minikafka_client.schema_registry.wire_format import SchemaId

_FAILURES_SHOWN: Final = 10
_WARNINGS_SHOWN: Final = 100


class Decoder:
    """Decodes record keys and values to JSON text, using their schemas. `failures` is the
    number of keys and values that could not be decoded.
    """

    def __init__(
        self, options: Namespace, arguments: Arguments, local: Mapping[Part, Codec], show: Format
    ) -> None:
        self.failures = 0
        self._local, self._show, self._as_json = local, show, options.json
        self._fate = "searched" if options.filter or options.search else "printed"
        self._registry = new_registry(options, arguments)
        self._lookups = SchemaLookups(SchemaCodecs(self._registry))
        self._fields = [
            field for field in local or PARTS if options.decode in (None, "both", field)
        ]
        self._warnings: set[str] = set()
        self._warned_count = 0
        self._has_seen_plain_value = False

    async def close(self) -> None:
        await self._registry.close()
        if self.failures > _FAILURES_SHOWN:
            print_message(f"minikafka consume: {self.failures} keys and values were not decoded")
        if self._warned_count > len(self._warnings):
            print_message(f"minikafka consume: {self._warned_count} keys and values had warnings")

    def format(self, record: ConsumerRecord, documents: Mapping[Part, Document]) -> bytes:
        """Format a record with JSON text in place of its encoded key and value."""
        if self._as_json:
            return json_line(decoded_json(record, documents))
        texts = {name: each.text.encode() for name, each in documents.items()}
        key, value = texts.get("key", record.key), texts.get("value", record.value)
        return self._show(record._replace(key=key, value=value))

    async def documents(self, record: ConsumerRecord) -> dict[Part, Document]:
        documents = {}
        for field in self._fields:
            try:
                if document := await self._decode(record, field):
                    documents[field] = document
            except SchemaRegistryError as error:
                raise ToolError(explained(error)) from error
            except ValueError as error:
                self.failures += 1
                if self.failures <= _FAILURES_SHOWN:
                    _report(record, f"the {field} is {self._fate} unchanged: {error}")
        return documents

    def _framed(self, record: ConsumerRecord, field: Part) -> tuple[SchemaId, bytes] | None:
        try:
            framed = framed_part(record, field)
        except ValueError as error:
            self._warn(record, f"the {field} is printed unchanged, because {error}")
            return None
        is_plain_value = not framed and field == "value" and record.value is not None
        if is_plain_value and not self._has_seen_plain_value:
            self._has_seen_plain_value = True
            _report(record, "values without a schema id, like this one, are printed unchanged")
        return framed

    def _warn(self, record: ConsumerRecord, warning: str) -> None:
        self._warned_count += 1
        if warning not in self._warnings and len(self._warnings) < _WARNINGS_SHOWN:
            self._warnings.add(warning)
            _report(record, f"warning: {warning}")

    async def _decode(self, record: ConsumerRecord, field: Part) -> Document | None:
        if self._local and (data := getattr(record, field)) is not None:
            document = self._local[field].decode(data)
        elif framed := self._framed(record, field):
            await self._lookups.look_up(framed[0], subject := subject_of(record.topic, field))
            _, document = self._lookups.decode(*framed, subject)
        else:
            return None
        if document.warning:
            self._warn(record, f"in the {field}, {document.warning}")
        # White space in a JSON Schema document could contain the delimiter of the records.
        return document._replace(text=compact(document.text))


def _report(record: ConsumerRecord, text: str) -> None:
    print_message(f"minikafka consume: {record.topic}-{record.partition}@{record.offset}: {text}")
