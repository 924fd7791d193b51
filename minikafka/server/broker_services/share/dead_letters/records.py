"""Builds the dead letters of a share group (KIP-1191) in Apache Kafka's format.

A dead letter has six headers that locate the failed record. It has the record's key and value only
if the group asks for copies and the copy fits into the dead-letter topic.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.protocol import topic_names
from minikafka.records.batch import HEADER_BYTES, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE
from minikafka.records.builder import build_batch_of_payloads, encode_headers, encode_payload
from minikafka.records.varint import varint

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from minikafka.runtime.slices import Steps

REJECTED: Final = "Offset rejected by client."
EXHAUSTED: Final = "Offset delivery count exceeded the threshold."
MAX_LETTERS_PER_BATCH: Final = 1000
_FULL_BATCH_BYTES: Final = 1 << 20
"""The size at which a batch ends even if its topic allows more. One dead letter may be larger."""
_NO_PRODUCER: Final = (NO_PRODUCER_ID, NO_PRODUCER_EPOCH, NO_SEQUENCE)

KeyAndValue = tuple[bytes | None, bytes | None]
NO_COPY: Final[KeyAndValue] = (None, None)


class FailedRecords(NamedTuple):
    """An inclusive range of offsets whose records need dead letters.

    `reason` says why the records failed. It is None if they failed under an earlier partition
    leader, because the share coordinator does not store the reason.
    """

    first_offset: int
    last_offset: int
    delivery_count: int
    reason: str | None


class Source(NamedTuple):
    """The share partition that failed records come from, and its group's delivery count limit."""

    topic: str
    partition: int
    group_id: str
    delivery_count_limit: int


class BatchLimits(NamedTuple):
    """The limits on one batch of dead letters. A compacted topic rejects records without a key."""

    max_bytes: int
    max_count: int
    is_compacted: bool


class DeadLetterBatch(NamedTuple):
    """A record batch that has the dead letters of the first `letter_count` failed records."""

    data: bytes
    letter_count: int
    has_copies: bool


def build_dead_letters(
    source: Source,
    failed: Iterable[FailedRecords],
    copy_of: Callable[[int], Steps[KeyAndValue]] | None,
    limits: BatchLimits,
    wall_ms: int,
) -> Steps[DeadLetterBatch]:
    """Build one batch with the dead letters of as many failed records as fit, and at least one.

    `copy_of`, if given, reads the key and the value to store for an offset. For a compacted topic,
    the batch also ends before it would mix dead letters with and without keys.
    """
    payloads: list[bytes] = []
    size_bytes, full_bytes = HEADER_BYTES, min(limits.max_bytes, _FULL_BATCH_BYTES)
    has_copies = has_keys = False
    offsets = ((n, each) for each in failed for n in range(each.first_offset, each.last_offset + 1))
    for offset, records in offsets:
        headers = _headers(source, offset, records)
        copy = NO_COPY if copy_of is None else (yield from copy_of(offset))
        payload = encode_payload(*copy, headers)
        if HEADER_BYTES + _record_bytes(0, payload) > limits.max_bytes:
            copy, payload = NO_COPY, encode_payload(*NO_COPY, headers)
        size_bytes += _record_bytes(len(payloads), payload)
        # A compacted topic would reject the dead letters with a key together with those without.
        is_mixed = limits.is_compacted and has_keys != (copy[0] is not None)
        if payloads and (size_bytes > full_bytes or is_mixed):
            break
        payloads.append(payload)
        has_copies, has_keys = has_copies or copy != NO_COPY, copy[0] is not None
        if len(payloads) == limits.max_count:
            break
        yield
    data = build_batch_of_payloads([wall_ms] * len(payloads), payloads, 0, _NO_PRODUCER)
    return DeadLetterBatch(data, len(payloads), has_copies)


def max_bytes_without_copy(group_id: str) -> int:
    """Return the largest size of a batch that holds one of a group's dead letters, without the key
    and the value of the failed record.
    """
    partition, offset, delivery_count = 2**31 - 1, 2**63 - 1, 2**15 - 1
    source = Source("t" * topic_names.MAX_LENGTH, partition, group_id, delivery_count)
    headers = _headers(source, offset, FailedRecords(offset, offset, delivery_count, EXHAUSTED))
    return HEADER_BYTES + _record_bytes(0, encode_payload(*NO_COPY, headers))


def _headers(source: Source, offset: int, records: FailedRecords) -> bytes:
    count = records.delivery_count
    likely_reason = EXHAUSTED if count >= source.delivery_count_limit else REJECTED
    facts = {
        "topic": source.topic,
        "partition": source.partition,
        "offset": offset,
        "group": source.group_id,
        "delivery.count": count,
        "message": records.reason or likely_reason,
    }
    return encode_headers([(f"__dlq.errors.{k}", str(v).encode()) for k, v in facts.items()])


def _record_bytes(index: int, payload: bytes) -> int:
    """Return the encoded size of the record at `index` in a batch with a single timestamp."""
    body_bytes = 2 + len(varint(index)) + len(payload)  # The attributes and the time take 2 bytes.
    return len(varint(body_bytes)) + body_bytes
