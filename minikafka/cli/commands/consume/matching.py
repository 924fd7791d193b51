"""Applies `--filter` and `--search` to the records of `minikafka consume`."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, cast

from minikafka.cli.exits import UsageError
from minikafka.cli.terminal.output import print_message
from minikafka.operations.errors import FilterError
from minikafka.operations.selecting.decoding import Decoded, Decoder
from minikafka.operations.selecting.selection import Selection
from minikafka.records.record import Record
from minikafka.text.wording import counted
from minikafka_client import ConsumerRecord

if TYPE_CHECKING:
    from minikafka.operations.schema_codecs.documents import Document, Part


class _Documents(Decoder):
    def __init__(self, topic: str, documents: Mapping[Part, Document]) -> None:
        super().__init__(topic)
        self._documents = documents

    def _with_schema(self, record: Record, part: Part) -> Decoded | None:
        return Decoded(found.text, "JSON", True) if (found := self._documents.get(part)) else None


class Matcher:
    def __init__(self, options: Namespace) -> None:
        texts = options.search, options.filter
        if any(text is not None and not text.strip() for text in texts):
            raise UsageError("--filter and --search must not be empty")
        try:
            self._selection = Selection(Decoder(""), *(t or "" for t in texts))
        except FilterError as error:
            raise UsageError(f"--filter: {error}") from None

    def includes(self, record: ConsumerRecord, documents: Mapping[Part, Document]) -> bool:
        """Return whether a record matches. `documents` has the parts that a schema has decoded."""
        self._selection.decoder = _Documents(record.topic, documents)
        return self._selection.includes(Record(*record[2:]))

    def select(self, records: Sequence[ConsumerRecord]) -> Iterator[ConsumerRecord]:
        """Like `includes`, for the records of one topic if no schema is used. This is lazy."""
        self._selection.decoder = Decoder(records[0].topic if records else "")
        # The selection reads only the fields that both kinds of record have.
        return filter(cast("Callable[[ConsumerRecord], bool]", self._selection.includes), records)

    @property
    def has_failed(self) -> bool:
        """Whether the filter needed the fields of some records and could decode none of them, or
        compared something like `offset` that no value had.
        """
        selection = self._selection
        has_decoded_nothing = selection.unreadable_count > 0 and not selection.has_read_fields
        return has_decoded_nothing or bool(selection.mistaken_names)

    def report(self) -> None:
        lines = self._selection.omissions()
        if names := self._selection.mistaken_names:
            lines.append(
                "select times and offsets with -o, partitions with -p, and topics by name; for a "
                f"field that the values may lack, write value.{names[0]}"
            )
        if count := self._selection.unreadable_count:
            lines.append(
                f"the filter could not decode {counted(count, 'record')} whose fields it needed; "
                "fields need JSON, --schema-registry or --proto"
            )
        for line in lines:
            print_message(f"minikafka consume: warning: {line}")
