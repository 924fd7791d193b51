"""Decodes batches into entries, each of which combines a record with its batch's metadata."""

from __future__ import annotations

from collections.abc import Iterator
from http import HTTPStatus
from typing import Final, NamedTuple

from minikafka.console.arguments import RequestError
from minikafka.records.batch import BatchHeader
from minikafka.records.errors import CorruptRecordError, MissingExtraError
from minikafka.records.record import Record, decode_records
from minikafka_client import Admin, BrokerError, CorruptData, ErrorCode, StoredBatch, TopicPartition

_DECOMPRESSED_MAX_BYTES: Final = 64 << 20
_RECORDS_AND_HEADERS_MAX: Final = 300_000
_KEPT_BYTES: Final = 32 << 10
"""How many bytes of a key or value the console keeps when it shows a list of records. This is
enough to decode most values and show a preview.
"""
_KEPT_HEADERS: Final = 8


class Entry(NamedTuple):
    """A record with its partition and batch header.

    `sizes` holds the full sizes of the key and the value, because `record` may be truncated.
    """

    topic_partition: TopicPartition
    record: Record
    batch: BatchHeader
    kind: str
    sizes: tuple[int, int]
    header_count: int

    def contains(self, text: bytes) -> bool:
        """Return whether the record's key, value or headers contain `text`, ignoring ASCII case. A
        transaction marker never matches.

        `text` must be in lower case.
        """
        _, _, key, value, headers = self.record
        parts = [key, value, *(part for name, own in headers for part in (name.encode(), own))]
        return self.kind != "marker" and any(part and text in part.lower() for part in parts)

    def shortened(self) -> Entry:
        """Return a copy of the record with its key, value and headers truncated for display in a
        list.
        """
        offset, timestamp, key, value, headers = self.record
        kept = tuple((name[:100], own and own[:100]) for name, own in headers[:_KEPT_HEADERS])
        key, value = key and key[:_KEPT_BYTES], value and value[:_KEPT_BYTES]
        return self._replace(record=Record(offset, timestamp, key, value, kept))


def entries_of(
    topic_partition: TopicPartition, batch: StoredBatch, *, is_forward: bool = True
) -> Iterator[Entry]:
    """Decode a record batch and yield each record together with its partition and batch header, in
    reverse order if `is_forward` is false.

    Raises CorruptData if the batch is corrupt or too large, or if its compression codec is not
    installed.
    """
    try:
        records = decode_records(
            batch.data, _DECOMPRESSED_MAX_BYTES, limit_count=_RECORDS_AND_HEADERS_MAX
        )
    except (CorruptRecordError, MissingExtraError) as error:
        text = f"the batch at offset {batch.header.base_offset}: {error.message or error}"
        raise CorruptData(text) from error
    for record in records if is_forward else reversed(records):
        sizes = len(record.key or b""), len(record.value or b"")
        yield Entry(topic_partition, record, batch.header, batch.kind, sizes, len(record.headers))


async def read_entry(admin: Admin, topic_partition: TopicPartition, offset: int) -> Entry:
    """Fetch the complete record at an offset.

    Raises RequestError if there is no such record, and ClientError if the fetch fails.
    """
    try:
        batches = await admin.read_batches(topic_partition, offset, max_bytes=1)
    except BrokerError as error:
        if error.code is not ErrorCode.OFFSET_OUT_OF_RANGE:
            raise
        batches = []
    for batch in batches:
        for entry in entries_of(topic_partition, batch):
            if entry.record.offset == offset:
                return entry
    text = (
        f"There is no record at offset {offset}. It has not been written yet, or it was deleted "
        "or compacted away."
    )
    raise RequestError(text, HTTPStatus.NOT_FOUND)
