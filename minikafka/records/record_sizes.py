"""Enforces `max.decompressed.message.bytes`, the size limit of a record in a compressed batch.

As in Kafka, a record's size is its declared length, which does not include the length field.
"""

from contextlib import suppress
from typing import Final

from minikafka.protocol.types import Buffer
from minikafka.records.errors import OversizedRecordError
from minikafka.records.varint import MalformedRecordError, read_varint

ANY_RECORD_SIZE: Final = 2_147_483_639
"""The default and largest value of the setting. It is the size of Java's largest array."""


def require_record_sizes(data: Buffer, count: int, limit_bytes: int) -> None:
    """Raise `OversizedRecordError` if one of the first `count` records in the decompressed batch
    body `data` is larger than `limit_bytes`.

    The check ends at a malformed length, which the caller finds when it parses the records.
    """
    if len(data) <= limit_bytes:
        return
    at = 0
    with suppress(IndexError, MalformedRecordError):
        for _ in range(count):
            length, at = read_varint(data, at)
            if length > limit_bytes:
                raise OversizedRecordError(limit_bytes)
            if length <= 0:
                return
            at += length
