"""Splits a Fetch request into the raw bytes of its partitions, without decoding them.

A consumer without a fetch session lists all its partitions in every request, and most of them are
unchanged since its previous request. Each partition is encoded as an *entry* of fixed size. The
broker can therefore use an entry's bytes as a cache key, and decode only the entries that it has
not seen before.

Any request that cannot be split is passed to the ordinary decoder instead of being rejected.

See docs/design/requests.md#implicit-sessions.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from operator import itemgetter
from struct import Struct
from struct import error as StructError
from typing import Any, Final

from minikafka.protocol.apis import VERSION_OF_TOPIC_IDS
from minikafka.protocol.codec import Decode, encode
from minikafka.protocol.decoding import STRING_BYTES_PER_ELEMENT
from minikafka.protocol.errors import MalformedMessage
from minikafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from minikafka.protocol.primitives import put_uvarint, uvarint
from minikafka.protocol.source import min_struct_bytes
from minikafka.protocol.types import Buffer

Run = tuple[bytes, bytes]
"""One element of a request's topics: the topic's name or id, and its concatenated entries."""

MIN_PARTITIONS: Final = 10
"""A request with fewer partitions is decoded as usual, because splitting it saves too little."""
_MAX_REQUEST_BYTES: Final = 1 << 20
_MAX_ELEMENTS: Final = 20_000
"""A request with more elements is too large to be decoded later in a single step."""
_MAX_TAIL_BYTES: Final = STRING_BYTES_PER_ELEMENT
"""The limit on the fields after the topics. Below it, they have at most one element per byte."""
_MAX_NAME_BYTES: Final = 249
_TOPIC_ID_BYTES: Final = 16
_VERSION_OF_SESSIONS: Final = 7

_INT16: Final = Struct(">h")
_INT32: Final = Struct(">i")
_NO_SESSION: Final = _INT32.pack(0) + _INT32.pack(-1)
"""The session id and epoch of a request that neither uses nor asks for a fetch session."""


class PackedTopics(Sequence[FetchTopic]):
    """The topics of a Fetch request, which stay encoded until they are indexed or iterated over.

    `runs` has a pair of byte strings for each topic in the request: its name or id, and its encoded
    partitions. A topic may appear more than once. Changing a decoded topic does not update `runs`,
    so code that edits a request must replace its `topics` with a new list.
    """

    def __init__(self, codec: PackedFetchCodec, runs: list[Run], partition_count: int) -> None:
        self.codec = codec
        self.runs = runs
        self.partition_count = partition_count

    @cached_property
    def _decoded(self) -> list[FetchTopic]:
        return self.codec.decode_runs(self.runs)

    def __len__(self) -> int:
        return len(self.runs)

    def __getitem__(self, index: Any) -> Any:
        return self._decoded[index]

    def __iter__(self) -> Iterator[FetchTopic]:
        return iter(self._decoded)

    def entries_by_topic(self) -> dict[bytes, bytes]:
        """Return the encoded partitions of each topic, keyed by the topic's name or id, in request
        order.

        If the request lists a topic more than once, its partitions are concatenated.
        """
        by_topic = dict(self.runs)
        if len(by_topic) == len(self.runs):
            return by_topic
        (first, head), (last, tail) = self.runs[0], self.runs[-1]
        if first == last and len(by_topic) == len(self.runs) - 1:  # librdkafka rotates its list.
            return by_topic | {first: head + tail}
        parts: dict[bytes, list[bytes]] = {name: [] for name in by_topic}
        for name, entries in self.runs:
            parts[name].append(entries)
        return dict(zip(parts, map(b"".join, parts.values()), strict=True))


class PackedFetchCodec:
    """A decoder for one version of the Fetch request that avoids decoding the partitions.

    If a request uses no fetch session, its `topics` are left encoded as `PackedTopics` where
    possible. Everything else is decoded by the ordinary decoder, `decode`.
    """

    def __init__(self, decode: Decode[Any], version: int) -> None:
        self._decode = decode
        self._by_id = version >= VERSION_OF_TOPIC_IDS
        self._is_flexible = version >= FetchRequest.flexible
        self._no_tags = b"\0" if self._is_flexible else b""
        self._no_session = _NO_SESSION if version >= _VERSION_OF_SESSIONS else b""
        self._entry_bytes = min_struct_bytes(FetchPartition, version, self._is_flexible)
        # The fields before the topics have a fixed size. These two requests first differ in the
        # last byte of the number of topics, which follows those fields.
        empty = encode(FetchRequest(), version)
        other = encode(FetchRequest(topics=[FetchTopic()]), version)
        tail_at = next(at for at, byte in enumerate(empty) if byte != other[at]) + 1
        self._head, self._tail = empty[:tail_at].removesuffix(self._count(0)), empty[tail_at:]

    def __call__(self, buffer: Buffer, position: int = 0, /) -> tuple[Any, int]:
        """Decode a request, and return it with the position at which it ends."""
        topics_at = position + len(self._head)
        if (
            not MIN_PARTITIONS * self._entry_bytes < len(buffer) - topics_at <= _MAX_REQUEST_BYTES
            or buffer[topics_at - len(self._no_session) : topics_at] != self._no_session
        ):
            return self._decode(buffer, position)
        body = bytes(buffer)
        try:
            topics, end = self._split(body, topics_at)
        except ValueError, IndexError, StructError, MalformedMessage:
            return self._decode(buffer, position)
        before = body[position:topics_at] + self._count(0)
        request, size = self._decode(before + body[end:])
        request.topics = topics
        return request, end + size - len(before)

    def _split(self, body: bytes, at: int) -> tuple[PackedTopics, int]:
        """Split the topics array that starts at position `at` of a Fetch request, without decoding
        its partitions. Return the topics and the position after the array.

        Raises `ValueError` if the array needs the ordinary decoder, for example because it has
        tagged fields.
        """
        size = self._entry_bytes
        runs, end = (self._flexible_runs if self._is_flexible else self._classic_runs)(body, at)
        entries = b"".join(map(itemgetter(1), runs))
        count, tail_bytes = len(entries) // size, len(body) - end
        if not 0 <= tail_bytes < _MAX_TAIL_BYTES:
            raise ValueError(
                "the request is truncated, or has too many bytes after its topics for the fast "
                "decoder"
            )
        if not MIN_PARTITIONS <= count <= _MAX_ELEMENTS - len(runs) - tail_bytes:
            raise ValueError("the request has too few or too many partitions for the fast decoder")
        if self._is_flexible and entries[size - 1 :: size].strip(b"\0"):
            raise ValueError("a partition has tagged fields")
        return PackedTopics(self, runs, count), end

    def _classic_runs(self, body: bytes, at: int) -> tuple[list[Run], int]:
        size, read_int16, read_int32 = self._entry_bytes, _INT16.unpack_from, _INT32.unpack_from
        runs: list[Run] = []
        (topic_count,), at = read_int32(body, at), at + 4
        for _ in range(topic_count):
            (name_bytes,) = read_int16(body, at)
            name_end = at + 2 + name_bytes
            (count,) = read_int32(body, name_end)
            if count <= 0 or not 0 < name_bytes <= _MAX_NAME_BYTES:
                raise ValueError("a topic in the request has no partitions or an invalid name")
            name, at = body[at + 2 : name_end], name_end + 4 + count * size
            runs.append((name, body[name_end + 4 : at]))
        return runs, at

    def _flexible_runs(self, body: bytes, at: int) -> tuple[list[Run], int]:
        # Each length is a varint, and is one more than the number of bytes or elements.
        size, by_id, name_bytes = self._entry_bytes, self._by_id, _TOPIC_ID_BYTES
        runs: list[Run] = []
        topic_count, at = uvarint(body, at + 1, body[at])
        for _ in range(topic_count - 1):
            if not by_id:
                name_bytes, at = uvarint(body, at + 1, body[at])
                name_bytes -= 1
            name_end = at + name_bytes
            count, first = body[name_end], name_end + 1
            if count > 127:
                count, first = uvarint(body, first, count)
            end = first + (count - 1) * size
            if count <= 1 or not 0 < name_bytes <= _MAX_NAME_BYTES or body[end]:
                raise ValueError(
                    "a topic in the request has no partitions, an invalid name or tagged fields"
                )
            runs.append((body[at:name_end], body[first:end]))
            at = end + 1
        return runs, at

    def _count(self, count: int, fixed: Struct = _INT32) -> bytes:
        return put_uvarint(count + 1) if self._is_flexible else fixed.pack(count)

    def splitter(self, entries: bytes) -> Callable[[bytes], tuple[bytes, ...]]:
        """Return a function that splits concatenated partition entries into one byte string per
        partition. The function's input must have the same length as `entries`.
        """
        return Struct(f"{self._entry_bytes}s" * self.count_of(entries)).unpack

    def count_of(self, entries: bytes) -> int:
        """Return the number of partitions that are encoded in `entries`."""
        return len(entries) // self._entry_bytes

    def decode_runs(self, runs: Sequence[Run]) -> list[FetchTopic]:
        """Decode each pair of a topic's name or id and its encoded partitions into a `FetchTopic`.

        Raises `MalformedMessage` if a name is not valid UTF-8.
        """
        parts = [self._head, self._count(len(runs))]
        for name, entries in runs:
            before, after = self.around_partitions(name, self.count_of(entries))
            parts += (before, entries, after)
        topics: list[FetchTopic] = self._decode(b"".join(parts) + self._tail)[0].topics
        return topics

    def around_partitions(self, name: bytes, count: int) -> tuple[bytes, bytes]:
        """Return the bytes that precede and follow the partitions of one topic in an encoded Fetch
        request or response.

        `name` is the topic's name or id, and `count` is the number of its partitions.
        """
        length = b"" if self._by_id else self._count(len(name), _INT16)
        return length + name + self._count(count), self._no_tags
