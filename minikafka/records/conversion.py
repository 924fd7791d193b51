"""Recompresses a produced batch with the codec that the topic's `compression.type` requires.

Like Kafka, the broker rebuilds such a batch completely. The first record's timestamp becomes the
base timestamp, and unknown attribute bits are cleared. The producer id, epoch and sequence number
are preserved, so that retries are still detected as duplicates.
"""

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.types import Buffer
from minikafka.records.batch import (
    HEADER,
    HEADER_BYTES,
    LOG_APPEND_TIME,
    LOG_OVERHEAD_BYTES,
    MAGIC,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    NO_TIMESTAMP,
    TIMESTAMP_TYPE_BIT,
    TRANSACTIONAL_BIT,
    BatchHeader,
    rewrite_crc,
)
from minikafka.records.boundaries import read_record
from minikafka.records.compression import Codec, compress
from minikafka.records.errors import InvalidRecordsError
from minikafka.records.rules import ProduceRules
from minikafka.records.varint import int64, read_varint, read_varlong, varint


def convert(
    data: Buffer,
    header: BatchHeader,
    rules: ProduceRules,
    smallest: int,
    max_timestamp: int,
) -> memoryview:
    """Build a new batch in the topic's codec from `data`, a well-formed uncompressed body.

    `smallest` is a lower bound for the record timestamps, and `max_timestamp` is written to the new
    header.

    Raises `InvalidRecordsError` with `UNKNOWN_SERVER_ERROR` for batches that pass Kafka's
    validation but fail in its batch builder.
    """
    codec = rules.codec
    assert codec is not None, "conversion requires the topic to specify a codec"
    _check_producer(header)
    body, base_timestamp = _records(data, header, smallest)
    if codec != Codec.NONE:
        level = {
            Codec.GZIP: rules.gzip_level,
            Codec.LZ4: rules.lz4_level,
            Codec.ZSTD: rules.zstd_level,
        }.get(codec)
        body = compress(codec, body, level)
    attributes = codec | header.attributes & TRANSACTIONAL_BIT
    if rules.timestamp_type == LOG_APPEND_TIME:
        attributes |= TIMESTAMP_TYPE_BIT
    batch = bytearray(HEADER_BYTES + len(body))
    HEADER.pack_into(
        batch,
        0,
        0,
        len(batch) - LOG_OVERHEAD_BYTES,
        header.partition_leader_epoch,
        MAGIC,
        0,
        attributes,
        header.record_count - 1,
        base_timestamp,
        max_timestamp,
        header.producer_id,
        header.producer_epoch,
        header.base_sequence,
        header.record_count,
    )
    batch[HEADER_BYTES:] = body
    rewrite_crc(batch)
    return memoryview(batch)


def _check_producer(header: BatchHeader) -> None:
    """Raise `InvalidRecordsError` if a batch is transactional without a producer id, or has a
    producer id without an epoch or sequence number.

    Kafka only checks this when it recompresses a batch.
    """
    if header.producer_id == NO_PRODUCER_ID:
        refused, reason = header.is_transactional, "it is transactional, but has no producer id"
    else:
        refused = header.producer_epoch == NO_PRODUCER_EPOCH or header.base_sequence < 0
        reason = "it has a producer id, but no epoch or no sequence number"
    if refused:
        raise InvalidRecordsError(ErrorCode.UNKNOWN_SERVER_ERROR, reason=reason)


def _records(data: Buffer, header: BatchHeader, smallest: int) -> tuple[Buffer, int]:
    """Return a batch's records with timestamps relative to the first one, and that timestamp."""
    if (
        smallest >= 0
        and header.timestamp_type != LOG_APPEND_TIME
        and read_record(data, 0).timestamp_delta == 0
    ):
        # Almost all producers already write their records this way.
        return data, header.base_timestamp
    return _rebased(data, header)


def _rebased(data: Buffer, header: BatchHeader) -> tuple[bytes, int]:
    sent_base = header.base_timestamp
    fixed = header.max_timestamp if header.timestamp_type == LOG_APPEND_TIME else None
    base = None
    out = bytearray()
    at = 0
    for index in range(header.record_count):
        length, at = read_varint(data, at)
        stop = at + length
        delta, at = read_varlong(data, at + 1)
        _, at = read_varint(data, at)
        timestamp = int64(sent_base + delta) if fixed is None else fixed
        if timestamp < 0 and timestamp != NO_TIMESTAMP:
            reason = "a record has a negative timestamp"
            raise InvalidRecordsError(ErrorCode.UNKNOWN_SERVER_ERROR, reason=reason)
        if base is None:
            base = timestamp
        head = b"\x00" + varint(timestamp - base) + varint(index)
        out += varint(len(head) + stop - at)
        out += head
        out += data[at:stop]
        at = stop
    assert base is not None, "a batch must have at least one record"
    return out.take_bytes(), base
