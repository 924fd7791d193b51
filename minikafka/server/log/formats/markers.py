"""Reads transaction markers from control batches."""

from functools import lru_cache

from minikafka.protocol.types import Buffer
from minikafka.records.batch import (
    CODEC_MASK,
    CONTROL_BIT,
    HEADER_BYTES,
    LOG_OVERHEAD_BYTES,
    BatchHeader,
    encode_batch,
)
from minikafka.records.control import EndTransactionMarker, decode_end_transaction
from minikafka.records.errors import CorruptRecordError
from minikafka.records.limits import MARKER_LIMITS
from minikafka.records.record import decode_batch

MARKER_BYTES = 78
"""The size of a marker's batch as brokers write it. A delete horizon usually makes it longer."""

_ONE_PLAIN_RECORD = BatchHeader(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, record_count=1)


def read_marker(header: BatchHeader, batch: Buffer) -> EndTransactionMarker | None:
    """Return the transaction marker in a control batch, or None for any other batch.

    Also return None if compaction has removed the marker record.
    """
    attributes, count = header.attributes, header.record_count
    if not attributes & CONTROL_BIT or header.producer_id < 0 or not count:
        return None
    has_usual_size = len(batch) == header.batch_length + LOG_OVERHEAD_BYTES == MARKER_BYTES
    if has_usual_size and count == 1 and not attributes & CODEC_MASK:
        return _decode_record(bytes(batch)[HEADER_BYTES:])
    return _decode(batch)


@lru_cache(maxsize=256)  # These records differ only in their outcome and coordinator epoch.
def _decode_record(record: bytes) -> EndTransactionMarker | None:
    return _decode(encode_batch(_ONE_PLAIN_RECORD, record))


def _decode(batch: Buffer) -> EndTransactionMarker | None:
    try:
        record = decode_batch(batch, MARKER_LIMITS)[0]
        return decode_end_transaction(record.key, record.value)
    except CorruptRecordError:
        # The CRC is valid, so the batch was written this way. It does not end a transaction.
        return None
