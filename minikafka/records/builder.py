"""Encodes records and builds record batches.

A record is encoded in two steps. The payload (key, value and headers, with their lengths) does not
depend on the batch, so the producer encodes it immediately. The prefix (length, timestamp delta and
offset delta) is added when the batch is built. Most varints are small and come from a lookup table.
The benchmark is bench/sdk/produce.py.
"""

from collections.abc import Iterable, Sequence

from minikafka.records.batch import (
    CODEC_MASK,
    CONTROL_BIT,
    HEADER_BYTES,
    HEADER_INSIDE_CRC,
    HEADER_OUTSIDE_CRC,
    LOG_OVERHEAD_BYTES,
    MAGIC,
    NO_LEADER_EPOCH,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    NO_SEQUENCE,
    TIMESTAMP_TYPE_BIT,
    TRANSACTIONAL_BIT,
)
from minikafka.records.compression import Codec, compress
from minikafka.records.crc import crc32c
from minikafka.records.varint import NULL_LENGTH, TABLE, read_varint, varint

Headers = Sequence[tuple[str, bytes | None]]
"""The headers of a record, as (name, value) pairs."""
RecordFields = tuple[int, bytes | None, bytes | None, Headers]
"""The fields of a record: (timestamp in ms, key, value, headers)."""

NO_HEADERS = varint(0)
"""The encoding of an empty list of record headers."""
_ATTRIBUTES = b"\x00"
_IN_TABLE = len(TABLE)


def encode_headers(headers: Headers) -> bytes:
    """Encode the headers of a record.

    Raises `UnicodeEncodeError` if a header name contains a lone surrogate.
    """
    parts = [TABLE[size] if (size := len(headers)) < _IN_TABLE else varint(size)]
    for key, value in headers:
        name = key.encode()
        name_length = TABLE[size] if (size := len(name)) < _IN_TABLE else varint(size)
        if value is None:
            parts += (name_length, name, NULL_LENGTH)
        else:
            value_length = TABLE[size] if (size := len(value)) < _IN_TABLE else varint(size)
            parts += (name_length, name, value_length, value)
    return b"".join(parts)


def encode_payload(key: bytes | None, value: bytes | None, encoded_headers: bytes) -> bytes:
    """Encode the key, value and headers of a record, which is everything after the offset delta."""
    if key is None:
        key_length, key = NULL_LENGTH, b""
    else:
        key_length = TABLE[size] if (size := len(key)) < _IN_TABLE else varint(size)
    if value is None:
        value_length, value = NULL_LENGTH, b""
    else:
        value_length = TABLE[size] if (size := len(value)) < _IN_TABLE else varint(size)
    return b"".join((key_length, key, value_length, value, encoded_headers))


def key_and_value(payload: bytes) -> tuple[bytes | None, bytes | None]:
    """Decode a record's key and value from the bytes that `encode_payload` returned."""
    length, at = read_varint(payload, 0)
    key = None if length < 0 else payload[at : at + length]
    length, at = read_varint(payload, at + max(length, 0))
    return key, None if length < 0 else payload[at : at + length]


def build_batch(
    records: Iterable[RecordFields],
    *,
    base_offset: int = 0,
    leader_epoch: int = NO_LEADER_EPOCH,
    codec: int = Codec.NONE,
    level: int | None = None,
    producer_id: int = NO_PRODUCER_ID,
    producer_epoch: int = NO_PRODUCER_EPOCH,
    base_sequence: int = NO_SEQUENCE,
    transactional: bool = False,
    control: bool = False,
    append_time: int | None = None,
) -> bytes:
    """Build a batch with consecutive offsets from one or more records.

    If `append_time` (in ms) is given, the batch gets that timestamp and the timestamp type
    LogAppendTime.
    """
    timestamps, payloads = [], []
    for timestamp, key, value, headers in records:
        timestamps.append(timestamp)
        encoded_headers = encode_headers(headers) if headers else NO_HEADERS
        payloads.append(encode_payload(key, value, encoded_headers))
    attributes = codec
    if append_time is not None:
        attributes |= TIMESTAMP_TYPE_BIT
    if transactional:
        attributes |= TRANSACTIONAL_BIT
    if control:
        attributes |= CONTROL_BIT
    return build_batch_of_payloads(
        timestamps,
        payloads,
        attributes,
        (producer_id, producer_epoch, base_sequence),
        base_offset=base_offset,
        leader_epoch=leader_epoch,
        level=level,
        append_time=append_time,
    )


def build_batch_of_payloads(
    timestamps: Sequence[int],
    payloads: Sequence[bytes],
    attributes: int,
    producer: tuple[int, int, int],
    *,
    base_offset: int = 0,
    leader_epoch: int = NO_LEADER_EPOCH,
    level: int | None = None,
    append_time: int | None = None,
) -> bytes:
    """Build a batch from records that are given as timestamps (in ms) and encoded payloads.

    Each payload is the key, value and headers of one record, as returned by `encode_payload`.

    `attributes` is the attributes field of the batch, including the codec. `producer` is (producer
    id, producer epoch, base sequence).
    """
    count = len(payloads)
    assert count, "a batch must have at least one record"
    body = _join_records(timestamps, payloads)
    if codec := attributes & CODEC_MASK:
        body = compress(codec, body, level)
    max_timestamp = max(timestamps) if append_time is None else append_time
    checked = HEADER_INSIDE_CRC.pack(
        attributes, count - 1, timestamps[0], max_timestamp, *producer, count
    )
    unchecked = HEADER_OUTSIDE_CRC.pack(
        base_offset,
        HEADER_BYTES + len(body) - LOG_OVERHEAD_BYTES,
        leader_epoch,
        MAGIC,
        crc32c(body, crc32c(checked)),
    )
    return b"".join((unchecked, checked, body))


def _join_records(timestamps: Sequence[int], payloads: Sequence[bytes]) -> bytes:
    """Join records into an uncompressed batch body.

    The timestamp (in ms) of the first record is used as the base timestamp of the batch.
    """
    parts: list[bytes] = []
    previous, start = None, b""
    for index, payload in enumerate(payloads):
        if timestamps[index] != previous:
            previous = timestamps[index]
            start = _ATTRIBUTES + varint(previous - timestamps[0])
        offset_delta = TABLE[index] if index < _IN_TABLE else varint(index)
        size = len(start) + len(offset_delta) + len(payload)
        parts += (TABLE[size] if size < _IN_TABLE else varint(size), start, offset_delta, payload)
    return b"".join(parts)
