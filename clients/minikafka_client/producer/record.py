"""Validates records before the producer accepts them, and describes written records.

Anything that could later make a whole batch fail must be detected here, where the error reaches the
caller and affects no other record.

There are no fast paths for records without keys or for values of equal size. Such paths would make
small records of that kind two to five times cheaper, but save nothing on `bench.sdk`.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple, SupportsIndex

from minikafka.records.builder import Headers
from minikafka_client.errors import ConfigError

type HeadersLike = Headers | Mapping[str, bytes | None]
"""Headers as (name, value) pairs, in which a name may repeat, or as a mapping."""

RECORD_OVERHEAD_BYTES: Final = 18
"""The buffer space that is reserved for each record in addition to its payload."""
_NO_TIMESTAMP: Final = -1


class RecordMetadata(NamedTuple):
    """The position of a record that the broker has acknowledged.

    Attributes:
        topic: The name of the topic.
        partition: The partition number.
        offset: The record's offset, or -1 if it is unknown, as with `acks=0`.
        timestamp_ms: The record's timestamp, in milliseconds since the epoch. The broker sets it if
            the topic uses LogAppendTime.
    """

    topic: str
    partition: int
    offset: int
    timestamp_ms: int


class SentBatch(NamedTuple):
    """The position of a run of consecutive records that `Producer.send_many` has written.

    Attributes:
        topic: The name of the topic.
        partition: The partition number.
        base_offset: The offset of the first record, or -1 if it is unknown, as with `acks=0`.
        record_count: The number of records.
        timestamp_ms: The timestamp of the first record, in milliseconds since the epoch.
    """

    topic: str
    partition: int
    base_offset: int
    record_count: int
    timestamp_ms: int


def check_bytes(data: object, field: str) -> bytes | None:
    """Return a key or value as immutable bytes. Raise TypeError if it is not bytes-like."""
    if data is None or isinstance(data, bytes):
        return data
    if isinstance(data, bytearray | memoryview):
        return bytes(data)
    remedy = f" or set {field}_serializer" if field in ("key", "value") else ""
    raise TypeError(f"a {field} must be bytes, not {type(data).__name__}: encode it{remedy}")


def check_headers(headers: HeadersLike) -> Headers:
    """Validate record headers and return them as (name, value) pairs.

    A valid list is returned without being copied. Raise TypeError for a wrong type, and ValueError
    for a name that is not valid UTF-8.
    """
    pairs: Headers
    if type(headers) is list:
        pairs = headers
    else:
        pairs = list(headers.items() if hasattr(headers, "items") else headers)
    for name, value in pairs:
        if type(name) is not str or type(value) is not bytes:
            return [(_check_header_name(n), check_bytes(v, "header value")) for n, v in pairs]
    return pairs


def _check_header_name(name: object) -> str:
    if isinstance(name, str):
        # Encoding raises for a lone surrogate, which must fail here and not later.
        return name.encode().decode()
    if isinstance(name, bytes):
        return name.decode()
    raise TypeError(f"a header name must be str, not {type(name).__name__}")


def check_topic(topic: object) -> None:
    """Raise TypeError or ValueError for a topic name that cannot be encoded in a request.

    The broker validates all other names.
    """
    if not isinstance(topic, str):
        raise TypeError(f"a topic must be str, not {type(topic).__name__}")
    if len(topic.encode()) >= 1 << 15:
        raise ConfigError(f"a topic name of {len(topic)} characters is too long")


def check_partition(partition: object) -> int:
    """Return a partition number as an int. Raise TypeError or ConfigError if it is invalid."""
    return _check_integer("partition", partition, 0, 1 << 31)


def check_timestamp(timestamp_ms: object) -> int:
    """Return a timestamp as an int. Raise TypeError or ConfigError if it is invalid."""
    return _check_integer("timestamp_ms", timestamp_ms, _NO_TIMESTAMP, (1 << 63) - 1)


def _check_integer(name: str, given: object, start: int, stop: int) -> int:
    if not isinstance(given, int) and not isinstance(given, SupportsIndex):
        raise TypeError(f"{name} must be int, not {type(given).__name__}")
    number = given.__index__()
    if not start <= number < stop:
        raise ConfigError(f"{name} is {number}, but must be from {start} to {stop - 1}")
    return number
