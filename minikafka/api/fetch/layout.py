"""Cuts a Fetch request into the bytes of its partitions, without decoding them."""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from struct import Struct

from minikafka.protocol.codec import decode, encode
from minikafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from minikafka.protocol.primitives import put_uvarint, uvarint
from minikafka.protocol.source import least_bytes

_FIRST_WITH_TOPIC_IDS = 13
_TOPIC_ID_BYTES = 16
_MAX_NAME_BYTES = 256
"""Any legal name fits. A longer one is not worth a place in a session."""


class FetchLayout:
    """Of the requests that equal one in all but their topics and partitions.

    An *entry* is the bytes of one `FetchPartition`.
    """

    def __init__(self, request: FetchRequest, version: int) -> None:
        self._version = version
        self._no_tags = b"\0" if version >= FetchRequest.flexible else b""
        empty, other = copy(request), copy(request)
        empty.topics, other.topics = [], [FetchTopic()]
        body, longer = encode(empty, version), encode(other, version)
        # The two differ first in the last byte of the number of topics.
        topics_at = next(at for at, byte in enumerate(body) if byte != longer[at]) + 1
        self._head, self._tail = body[:topics_at].removesuffix(self._count(0)), body[topics_at:]
        self._partition_bytes = least_bytes(FetchPartition, version, bool(self._no_tags))

    def split(self, body: bytes) -> list[tuple[bytes, Sequence[bytes]]]:
        """The name or id of each topic, and its entries.

        Raises ValueError, IndexError or ProtocolError if the request has another layout.
        """
        topics: list[tuple[bytes, Sequence[bytes]]] = []
        size = self._partition_bytes
        topic_count, at = self._read_count(body, len(self._head), 4)
        for _ in range(topic_count):
            if self._version >= _FIRST_WITH_TOPIC_IDS:
                name = body[at : at + _TOPIC_ID_BYTES]
            else:
                name = body[at : sum(self._read_count(body, at, 2))]
                if len(name) > _MAX_NAME_BYTES:
                    raise ValueError("too long a name")
            count, at = self._read_count(body, at + len(name), 4)
            end = at + count * size
            has_tags = self._no_tags and (body[end] or any(body[at + size - 1 : end : size]))
            if has_tags or end > len(body):
                raise ValueError("partitions of another size")
            topics.append((name, Struct(f"{size}s" * count).unpack_from(body, at)))
            at = end + len(self._no_tags)
        if not body.startswith(self._head) or body[at:] != self._tail:
            raise ValueError("other parameters")
        return topics

    def decode_topic(self, name: bytes, entries: Sequence[bytes]) -> FetchTopic:
        """The topic with these of its entries. Raises ProtocolError."""
        topic = name + self._count(len(entries)) + b"".join(entries) + self._no_tags
        body = self._head + self._count(1) + topic + self._tail
        return decode(FetchRequest, self._version, body)[0].topics[0]

    def _count(self, count: int) -> bytes:
        return put_uvarint(count + 1) if self._no_tags else count.to_bytes(4)

    def _read_count(self, body: bytes, at: int, fixed_bytes: int) -> tuple[int, int]:
        """The positive length of an array or a string, and where that begins."""
        if self._no_tags:
            count, at = uvarint(body, at + 1, body[at])
            count -= 1
        else:
            count, at = int.from_bytes(body[at : at + fixed_bytes]), at + fixed_bytes
        if count <= 0:
            raise ValueError("empty or null")
        return count, at
