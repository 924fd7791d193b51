"""Packs a coordinator's records into batches that fit the size limit of its topic."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from minikafka.protocol.coordinator_records import encode_key, encode_value
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.records.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID
from minikafka.records.builder import build_batch

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from minikafka.records.builder import RecordFields
    from minikafka.server.coordinators.decision import CoordinatorRecord

_BATCH_OVERHEAD_BYTES = 128
_RECORD_OVERHEAD_BYTES = 32  # An upper bound for a record's varints and timestamp.


def build_batches(
    records: Sequence[CoordinatorRecord],
    wall_ms: int,
    *,
    codec: int,
    max_bytes: int,
    producer: tuple[int, int] | None = None,
) -> Iterator[tuple[Sequence[CoordinatorRecord], memoryview]]:
    """Encode a coordinator's records as batches of at most `max_bytes`, and yield a (records,
    batch) pair for each batch.

    If `producer` (an id and epoch) is given, the batches are transactional. Raises
    MESSAGE_TOO_LARGE if a single record does not fit.
    """
    fields: list[RecordFields] = []
    size, first = _BATCH_OVERHEAD_BYTES, 0
    for index, record in enumerate(records):
        key = encode_key(record.key)
        value = None if record.value is None else encode_value(record.value, record.version)
        added = len(key) + len(value or b"") + _RECORD_OVERHEAD_BYTES
        if fields and size + added > max_bytes:
            yield _checked(records[first:index], _build(fields, codec, producer), max_bytes)
            fields, size, first = [], _BATCH_OVERHEAD_BYTES, index
        fields.append((wall_ms, key, value, ()))
        size += added
    yield _checked(records[first:], _build(fields, codec, producer), max_bytes)


def _build(fields: list[RecordFields], codec: int, producer: tuple[int, int] | None) -> memoryview:
    # Kafka sets the base sequence of these batches to 0, although it is never checked.
    producer_id, producer_epoch = producer or (NO_PRODUCER_ID, NO_PRODUCER_EPOCH)
    batch = build_batch(
        fields,
        codec=codec,
        base_sequence=0,
        producer_id=producer_id,
        producer_epoch=producer_epoch,
        transactional=producer is not None,
    )
    return memoryview(bytearray(batch))


def _checked(
    records: Sequence[CoordinatorRecord], batch: memoryview, max_bytes: int
) -> tuple[Sequence[CoordinatorRecord], memoryview]:
    if len(batch) > max_bytes:
        raise KafkaError(
            ErrorCode.MESSAGE_TOO_LARGE,
            f"A record of {_owner(records[0].key)} needs {len(batch)} bytes, but the limit is "
            f"{max_bytes}. Raise max.message.bytes for this topic.",
        )
    return records, batch


def _owner(key: Any) -> str:
    """Name the group or the transactional id that a coordinator record belongs to."""
    if hasattr(key, "transactional_id"):
        return f"transactional id {key.transactional_id}"
    return f"group {key.group_id if hasattr(key, 'group_id') else key.group}"
