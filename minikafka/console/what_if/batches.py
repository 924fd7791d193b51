"""Describes the batches that a leader has received from a scene's producers, and its responses."""

from collections.abc import Iterable

from minikafka.console.arguments import Json, long
from minikafka.console.reading.entries import records_of
from minikafka.console.what_if.clients import label_of
from minikafka.records.batch import read_header
from minikafka.testing.ipc.shared_files import ProducedBatch
from minikafka_client import ErrorCode, StoredBatch


def describe_batches(batches: Iterable[ProducedBatch]) -> list[Json]:
    """Return a row of the diagram for each batch that was sent to one partition."""
    rows: list[Json] = []
    received: set[bytes] = set()
    offsets: set[int] = set()
    for batch in batches:
        header = read_header(batch.data)
        records = records_of(StoredBatch(header, memoryview(batch.data), "record"))
        is_numbered = header.producer_id >= 0
        if batch.error_code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER:
            outcome = "out of order"
        elif batch.error_code:
            outcome = "failed"
        else:
            # The response to a duplicate is an ordinary one, which repeats the first offset.
            outcome = "recognized" if batch.offset in offsets else "stored"
            offsets.add(batch.offset)
        rows.append(
            {
                "partition": batch.partition,
                "records": [label_of(each.key, each.value) for each in records],
                "producerId": long(header.producer_id) if is_numbered else None,
                "sequence": header.base_sequence if is_numbered else None,
                "isRetry": batch.data in received,
                "outcome": outcome,
                "offset": None if batch.error_code else long(batch.offset),
                "isResponseLost": batch.is_response_dropped,
            }
        )
        received.add(batch.data)
    return rows
