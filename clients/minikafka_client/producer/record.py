"""The checks that a record passes before it is accepted, and what describes it once written.

Whatever could fail later, in a batch, has to fail here, where the error reaches the caller and
affects no other record.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple, SupportsIndex, TypeAlias

from minikafka.records.builder import Headers
from minikafka_client.errors import ConfigError

HeadersLike: TypeAlias = Headers | Mapping[str, bytes | None]
"""Headers as (name, value) pairs, in which a name may repeat, or as a mapping."""

RECORD_OVERHEAD_BYTES: Final = 18
"""What is reserved for a record besides its payload."""
_NO_TIMESTAMP: Final = -1


class RecordMetadata(NamedTuple):
    """The position of an acknowledged record; offset -1 with acks=0."""

    topic: str
    partition: int
    offset: int
    timestamp_ms: int


class SentBatch(NamedTuple):
    """The position of `record_count` consecutive records; offset and timestamp of the first."""

    topic: str
    partition: int
    base_offset: int
    record_count: int
    timestamp_ms: int


def check_bytes(data: object, field: str) -> bytes | None:
    """An immutable copy of a key or value. Raises TypeError."""
    if data is None or isinstance(data, bytes):
        return data
    if isinstance(data, bytearray | memoryview):
        return bytes(data)
    remedy = f" or set {field}_serializer" if field in ("key", "value") else ""
    raise TypeError(f"a {field} must be bytes, not {type(data).__name__}: encode it{remedy}")


def check_headers(headers: HeadersLike) -> Headers:
    """The headers as pairs, not always a copy. Raises TypeError, ValueError for a bad name."""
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
        return name.encode().decode()  # a lone surrogate cannot be encoded
    if isinstance(name, bytes):
        return name.decode()
    raise TypeError(f"a header name must be str, not {type(name).__name__}")


def check_topic(topic: object) -> None:
    """Raises TypeError or ValueError for a name that no request can carry.

    The broker judges all other names.
    """
    if not isinstance(topic, str):
        raise TypeError(f"a topic must be str, not {type(topic).__name__}")
    if len(topic.encode()) >= 1 << 15:
        raise ConfigError(f"a topic name of {len(topic)} characters is too long")


def check_partition(partition: object) -> int:
    """Raises TypeError or ConfigError."""
    return _check_integer("partition", partition, 0, 1 << 31)


def check_timestamp(timestamp_ms: object) -> int:
    """Raises TypeError or ConfigError."""
    return _check_integer("timestamp_ms", timestamp_ms, _NO_TIMESTAMP, (1 << 63) - 1)


def _check_integer(name: str, given: object, start: int, stop: int) -> int:
    if not isinstance(given, int) and not isinstance(given, SupportsIndex):
        raise TypeError(f"{name} must be int, not {type(given).__name__}")
    number = given.__index__()
    if not start <= number < stop:
        raise ConfigError(f"{name} is {number}, outside of {start} to {stop - 1}")
    return number
