"""Builds the batches that take the place of lost records.

See docs/design/replication.md#offline-repair.
"""

from minikafka.records.batch import (
    MAGIC,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    NO_SEQUENCE,
    NO_TIMESTAMP,
    TRANSACTIONAL_BIT,
    BatchHeader,
    encode_batch,
)


def placeholder(offsets: range, leader_epoch: int, timestamp: int = NO_TIMESTAMP) -> bytes:
    """Return an empty batch that spans `offsets`, like those that compaction leaves."""
    return encode_batch(_empty_header(offsets, leader_epoch, timestamp), b"")


def transactional_placeholder(
    offset: int, leader_epoch: int, timestamp: int, producer_id: int, epoch: int, sequence: int
) -> bytes:
    """Return an empty batch in a producer's transaction, which sets its last sequence number."""
    header = _empty_header(range(offset, offset + 1), leader_epoch, timestamp)._replace(
        attributes=TRANSACTIONAL_BIT,
        producer_id=producer_id,
        producer_epoch=epoch,
        base_sequence=sequence,
    )
    return encode_batch(header, b"")


def _empty_header(offsets: range, leader_epoch: int, timestamp: int) -> BatchHeader:
    return BatchHeader(
        base_offset=offsets.start,
        batch_length=0,
        partition_leader_epoch=leader_epoch,
        magic=MAGIC,
        crc=0,
        attributes=0,
        last_offset_delta=len(offsets) - 1,
        base_timestamp=NO_TIMESTAMP,
        max_timestamp=timestamp,
        producer_id=NO_PRODUCER_ID,
        producer_epoch=NO_PRODUCER_EPOCH,
        base_sequence=NO_SEQUENCE,
        record_count=0,
    )
