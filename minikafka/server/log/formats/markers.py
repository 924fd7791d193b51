"""Reads transaction markers from control batches."""

from minikafka.protocol.types import Buffer
from minikafka.records.batch import CONTROL_BIT, BatchHeader
from minikafka.records.control import EndTransactionMarker, decode_end_transaction
from minikafka.records.errors import CorruptRecordError
from minikafka.records.limits import MARKER_LIMITS
from minikafka.records.record import decode_batch


def read_marker(header: BatchHeader, batch: Buffer) -> EndTransactionMarker | None:
    """Return the transaction marker in a control batch, or None for any other batch.

    Also return None if compaction has removed the marker record.
    """
    if not header.attributes & CONTROL_BIT or header.producer_id < 0 or not header.record_count:
        return None
    try:
        record = decode_batch(batch, MARKER_LIMITS)[0]
        return decode_end_transaction(record.key, record.value)
    except CorruptRecordError:
        # The CRC is valid, so the batch was written this way. It does not end a transaction.
        return None
