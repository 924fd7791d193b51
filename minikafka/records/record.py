"""Decodes the individual records in a batch body.

Consumers, the coordinators and the metadata log use this module. The broker does not need it to
serve produce and fetch requests. The benchmark is bench/sdk/consume.py.
"""

from typing import Any, NamedTuple, TypeVar

from minikafka.protocol.types import Buffer
from minikafka.records.batch import (
    CODEC_MASK,
    HEADER_BYTES,
    LOG_APPEND_TIME,
    LOG_OVERHEAD_BYTES,
    BatchHeader,
    read_header,
)
from minikafka.records.compression import Codec, decompress
from minikafka.records.errors import CorruptRecordError
from minikafka.records.varint import (
    NULL_LENGTH,
    MalformedRecordError,
    int64,
    read_varint,
    read_varlong,
)

R = TypeVar("R", bound=tuple[Any, ...])

Headers = tuple[tuple[str, bytes | None], ...]
"""The headers of a record. Keys may be empty or repeated, and values may be None."""

DECOMPRESSED_LIMIT_BYTES = 1 << 30
_NO_HEADERS: Headers = ()

# One-byte varints and common two-byte varints are decoded inline by table lookup, which is faster
# than shifting in CPython. `ONE_BYTE[a]` is the value of the single byte a, and
# `FIRST_BYTE[a] + SECOND_BYTE[b]` is the value of the bytes a, b. A negative result means that the
# varint has a different form.
_OTHER = -(1 << 20)
ONE_BYTE = tuple(_OTHER if byte & 0x81 else byte >> 1 for byte in range(256))
FIRST_BYTE = (_OTHER,) * 128 + ONE_BYTE[:128]
SECOND_BYTE = tuple(_OTHER if byte & 0x80 else byte << 6 for byte in range(256))
_NULL = NULL_LENGTH[0]


class Record(NamedTuple):
    """A decoded record. The timestamp is in milliseconds."""

    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: Headers = _NO_HEADERS


def decode_records(
    batch: Buffer, limit_bytes: int = DECOMPRESSED_LIMIT_BYTES, *, limit_count: int | None = None
) -> list[Record]:
    """Decode all records of a batch, including control records, without checking the CRC.

    `limit_bytes` limits the size of the decompressed body. `limit_count` limits the total number of
    records and headers, because Python objects need up to 30 times as much memory as the encoded
    data.

    Raises `CorruptRecordError` if the body does not match the header or a limit is exceeded
    (`DecompressionLimitError` for `limit_bytes`). Raises `MissingExtraError` if the codec's package
    is not installed.
    """
    if len(batch) < HEADER_BYTES:
        raise CorruptRecordError("the batch is shorter than a batch header")
    header = read_header(batch)
    if header.batch_length + LOG_OVERHEAD_BYTES != len(batch):
        raise CorruptRecordError("the batch's length field does not match its actual size")
    body = memoryview(batch)[HEADER_BYTES:]
    codec = header.attributes & CODEC_MASK
    data = bytes(body) if codec == Codec.NONE else decompress(codec, body, limit_bytes)
    return decode_body_as(Record, (), data, header, limit_count)


def decode_body_as(
    kind: type[R],
    prefix: tuple[str, int] | tuple[()],
    data: bytes,
    header: BatchHeader,
    limit_count: int | None = None,
) -> list[R]:
    """Decode the decompressed body of a batch into named tuples of type `kind`.

    Each tuple contains the topic and partition in `prefix`, if any, and the fields of `Record`.
    """
    if header.record_count < 0:
        raise CorruptRecordError("malformed record: negative number of records")
    try:
        if limit_count is not None and _holds_more(data, header.record_count, limit_count):
            raise CorruptRecordError(f"the batch has more than {limit_count} records and headers")
        return _decode(kind, prefix, data, header)
    except (MalformedRecordError, IndexError) as error:
        raise CorruptRecordError(f"malformed record: {error}") from error


def _holds_more(data: bytes, record_count: int, limit: int) -> bool:
    """Return whether the total number of records and headers in a batch body exceeds `limit`.

    May raise `MalformedRecordError` or `IndexError` if the body is malformed.
    """
    if len(data) <= 2 * limit:  # Every record or header takes at least two bytes.
        return False
    count, start = record_count, 0
    for _ in range(record_count):
        if count > limit:
            break
        length, at = read_varint(data, start)
        start = at + length
        _, at = read_varlong(data, at + 1)
        _, at = read_varint(data, at)
        for _field in ("key", "value"):
            length, at = read_varint(data, at)
            at += max(length, 0)
        count += _read_header_count(data, at)[0]
    return count > limit


def _read_header_name(data: bytes, at: int) -> tuple[bytes, int]:
    name, at = read_bytes(data, at)
    if name is None:
        raise MalformedRecordError("a record header has a null key")
    return name, at


def _decode(  # noqa: C901, PLR0915  # A function call would cost as much as decoding a field.
    kind: type[R], prefix: tuple[str, int] | tuple[()], data: bytes, header: BatchHeader
) -> list[R]:
    """Decode the records in an uncompressed batch body.

    Raises `MalformedRecordError` or `IndexError` if the body is malformed.
    """
    records: list[R] = []
    new, short, low, high = tuple.__new__, ONE_BYTE, FIRST_BYTE, SECOND_BYTE
    base_offset, base_timestamp = header.base_offset, header.base_timestamp
    append_time = header.max_timestamp if header.timestamp_type == LOG_APPEND_TIME else None
    at = 0
    topic, partition = prefix or (None, None)
    headers: list[tuple[str, bytes | None]] = []
    for _ in range(header.record_count):
        if (length := low[data[at]] + high[data[at + 1]]) >= 0:
            at += 2
        else:
            length, at = read_varint(data, at)
        stop = at + length
        if (delta := short[data[at + 1]]) >= 0:
            timestamp, at = base_timestamp + delta, at + 2
        elif (delta := low[data[at + 1]] + high[data[at + 2]]) >= 0:
            timestamp, at = base_timestamp + delta, at + 3
        else:
            delta, at = read_varlong(data, at + 1)
            timestamp = int64(base_timestamp + delta)
        if (delta := short[data[at]]) >= 0:
            at += 1
        elif (delta := low[data[at]] + high[data[at + 1]]) >= 0:
            at += 2
        else:
            delta, at = read_varint(data, at)
        if (length := short[data[at]]) >= 0:
            key: bytes | None = data[at + 1 : (at := at + (length + 1))]
        elif data[at] == _NULL:
            key, at = None, at + 1
        else:
            key, at = read_bytes(data, at)
        if (length := low[data[at]] + high[data[at + 1]]) >= 0:
            value: bytes | None = data[at + 2 : (at := at + (length + 2))]
        else:
            value, at = read_bytes(data, at)
        if (count := short[data[at]]) >= 0:
            at += 1
        else:
            count, at = _read_header_count(data, at)
        while count:
            count -= 1
            if (length := short[data[at]]) >= 0:
                name = data[at + 1 : (at := at + (length + 1))]
            else:
                name, at = _read_header_name(data, at)
            if (length := short[data[at]]) >= 0:
                content: bytes | None = data[at + 1 : (at := at + (length + 1))]
            else:
                content, at = read_bytes(data, at)
            # As in Kafka's clients, invalid UTF-8 is replaced with U+FFFD.
            headers.append((name.decode("utf-8", "replace"), content))
        if at != stop:
            raise MalformedRecordError("the fields of a record do not match its declared length")
        if append_time is not None:
            timestamp = append_time
        if prefix and not headers:  # This saves a consumer two temporary tuples per record.
            offset = base_offset + delta
            records.append(new(kind, (topic, partition, offset, timestamp, key, value, ())))
        else:
            fields, headers = (base_offset + delta, timestamp, key, value, tuple(headers)), []
            records.append(new(kind, prefix + fields))
    if at != len(data):
        raise MalformedRecordError("the batch has unexpected bytes after its last record")
    return records


def _read_header_count(data: bytes, position: int) -> tuple[int, int]:
    count, at = read_varint(data, position)
    if count < 0 or count > len(data) - at:
        raise MalformedRecordError("a record has an invalid number of headers")
    return count, at


def read_bytes(data: bytes, position: int) -> tuple[bytes | None, int]:
    """Read a record's key or value, which starts with a length prefix.

    Return the bytes (None for a null key or value) and the position after them.
    """
    length, at = read_varint(data, position)
    return (None, at) if length < 0 else (data[at : at + length], at + length)
