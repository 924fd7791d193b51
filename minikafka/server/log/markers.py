"""End markers of transactions, as they lie in control batches."""

from minikafka.protocol.types import Buffer
from minikafka.records.batch import CONTROL_BIT, BatchHeader
from minikafka.records.control import EndTransactionMarker, decode_end_transaction
from minikafka.records.errors import CorruptRecordError
from minikafka.records.record import decode_records


def read_marker(header: BatchHeader, batch: Buffer) -> EndTransactionMarker | None:
    """The end marker in a control batch of a producer; None for any other batch.

    A marker that compaction has emptied says nothing.
    """
    if not header.attributes & CONTROL_BIT or header.producer_id < 0 or not header.record_count:
        return None
    try:
        record = decode_records(batch)[0]
        return decode_end_transaction(record.key, record.value)
    except CorruptRecordError:
        return None  # its CRC fits, so somebody wrote it like that: it ends no transaction
