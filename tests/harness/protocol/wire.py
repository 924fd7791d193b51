"""A minimal hand-written Kafka protocol client, for querying a broker without a client library.

It does not use minikafka's codec, so a mistake in that codec cannot cancel itself out here.
"""

import socket
import struct
import uuid
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import NamedTuple, Self

from harness.waiting import WaitTimedOut, wait_until

PRODUCE = 0
FETCH = 1
LIST_OFFSETS = 2
METADATA = 3
API_VERSIONS = 18
CREATE_TOPICS = 19
DELETE_TOPICS = 20

_CLIENT_ID = b"harness"


NOT_LEADER_OR_FOLLOWER = 6

SOCKET_TIMEOUT_S = 45.0
"""Long enough for a busy machine, but shorter than the 60 s `max_wait_ms` that tests send to show
that a fetch is answered without waiting.
"""


class AnswerError(Exception):
    """A response had an unexpected error code."""

    def __init__(self, what: str, code: int) -> None:
        super().__init__(f"{what} returned error code {code}")
        self.code = code


def retry_on_errors[T](call: Callable[[], T], codes: Collection[int], timeout_s: float = 30) -> T:
    """Repeat `call` while it fails with one of the error `codes`, and return its result.

    After `timeout_s`, the AnswerError of one last attempt is raised.
    """

    def attempt() -> list[T]:
        try:
            return [call()]
        except AnswerError as error:
            if error.code not in codes:
                raise
            return []

    with suppress(WaitTimedOut):
        return wait_until(attempt, timeout_s=timeout_s, interval_s=0.001)[0]
    return call()


class TopicDescription(NamedTuple):
    error_code: int
    topic_id: uuid.UUID
    leaders: dict[int, int]


def uvarint(value: int) -> bytes:
    out = bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def string(value: str) -> bytes:
    """Encode a string with an int16 length, as non-flexible versions do."""
    data = value.encode()
    return struct.pack(">h", len(data)) + data


def compact_string(value: str) -> bytes:
    data = value.encode()
    return uvarint(len(data) + 1) + data


def request(
    api_key: int, version: int, body: bytes, *, flexible: bool = False, correlation_id: int = 0
) -> bytes:
    """Build a request frame with its size prefix. Flexible versions use header v2, others v1."""
    header = struct.pack(">hhih", api_key, version, correlation_id, len(_CLIENT_ID)) + _CLIENT_ID
    payload = header + (b"\0" if flexible else b"") + body
    return struct.pack(">i", len(payload)) + payload


class Reader:
    """Reads values from a response. Each method advances the position."""

    __slots__ = ("data", "position")

    def __init__(self, data: bytes, position: int = 0) -> None:
        self.data = data
        self.position = position

    def unpack(self, layout: str) -> int:
        (value,) = struct.unpack_from(">" + layout, self.data, self.position)
        self.position += struct.calcsize(">" + layout)
        assert isinstance(value, int)
        return value

    def expect_success(self, what: str) -> None:
        """Read an error code, and raise AnswerError unless it is NONE."""
        if code := self.unpack("h"):
            raise AnswerError(what, code)

    def take(self, size: int) -> bytes:
        taken = self.data[self.position : self.position + size]
        assert len(taken) == size, "the response is truncated"
        self.position += size
        return taken

    def uvarint(self) -> int:
        value = shift = 0
        while True:
            byte = self.take(1)[0]
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                return value
            shift += 7

    def compact_string(self) -> str:
        size = self.uvarint()
        return self.take(size - 1).decode() if size else ""

    def skip_tags(self) -> None:
        for _ in range(self.uvarint()):
            self.uvarint()
            self.take(self.uvarint())


class Wire:
    """A blocking connection to a broker."""

    def __init__(self, host: str, port: int, timeout_s: float = SOCKET_TIMEOUT_S) -> None:
        self.socket = socket.create_connection((host, port), timeout_s)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def ask(self, frame: bytes) -> Reader:
        """Send a frame, and return a reader positioned after the response's correlation id."""
        self.socket.sendall(frame)
        (size,) = struct.unpack(">i", self._receive(4))
        return Reader(self._receive(size), 4)

    def _receive(self, size: int) -> bytes:
        data = bytearray()
        while len(data) < size:
            if not (more := self.socket.recv(size - len(data))):
                raise ConnectionError("the broker closed the connection")
            data += more
        return bytes(data)

    def api_versions(self) -> dict[int, tuple[int, int]]:
        """Return the lowest and the highest version that the broker advertises for each API key."""
        answer = self.ask(request(API_VERSIONS, 0, b""))
        answer.expect_success("ApiVersions")
        entries = range(answer.unpack("i"))
        return {answer.unpack("h"): (answer.unpack("h"), answer.unpack("h")) for _ in entries}

    def broker_ids(self) -> list[int]:
        """Return the ids of the unfenced brokers, using Metadata v10."""
        return self._metadata(None)[0]

    def describe_topic(self, name: str) -> TopicDescription:
        topic = self._metadata(name)[1]
        assert topic is not None
        return topic

    def _metadata(self, topic: str | None) -> tuple[list[int], TopicDescription | None]:
        topics = b"\x01" if topic is None else b"\x02" + bytes(16) + compact_string(topic) + b"\0"
        answer = self.ask(request(METADATA, 10, topics + b"\0\0\0\0", flexible=True))
        answer.skip_tags()
        answer.unpack("i")  # throttle time
        brokers = []
        for _ in range(answer.uvarint() - 1):
            brokers.append(answer.unpack("i"))
            answer.compact_string()  # host
            answer.unpack("i")  # port
            answer.compact_string()  # rack
            answer.skip_tags()
        answer.compact_string()  # cluster id
        answer.unpack("i")  # controller id
        if answer.uvarint() == 1:
            return brokers, None
        error_code = answer.unpack("h")
        answer.compact_string()  # name
        topic_id = uuid.UUID(bytes=answer.take(16))
        answer.take(1)  # is internal
        leaders = {}
        for _ in range(answer.uvarint() - 1):
            answer.unpack("h")  # error of the partition
            partition = answer.unpack("i")
            leaders[partition] = answer.unpack("i")
            answer.unpack("i")  # leader epoch
            for _ in range(3):  # replicas, in-sync replicas, offline replicas
                answer.take(4 * (answer.uvarint() - 1))
            answer.skip_tags()
        return brokers, TopicDescription(error_code, topic_id, leaders)

    def create_topic(
        self, name: str, partitions: int = 1, configs: dict[str, str] | None = None
    ) -> None:
        """Create a topic with replication factor 1, and wait until every partition
        accepts writes.
        """
        settings = configs or {}
        body = struct.pack(">i", 1) + string(name) + struct.pack(">ihi", partitions, 1, 0)
        body += struct.pack(">i", len(settings))
        body += b"".join(string(key) + string(value) for key, value in settings.items())
        answer = self.ask(request(CREATE_TOPICS, 4, body + struct.pack(">i?", 30_000, False)))
        answer.take(4 + 4)  # throttle time, topic count
        answer.take(answer.unpack("h"))
        answer.expect_success(f"CreateTopics for {name}")
        wait_until(
            lambda: list(self.describe_topic(name).leaders.values()),
            lambda leaders: leaders == [0] * partitions,
            what=f"the leaders of {name}",
            interval_s=0.001,
        )
        for partition in range(partitions):
            self.end_offset(name, partition)

    def delete_topic(self, name: str) -> None:
        """Delete a topic and wait until this broker's metadata no longer contains it."""
        deleted_id = self.describe_topic(name).topic_id
        body = struct.pack(">i", 1) + string(name) + struct.pack(">i", 30_000)
        answer = self.ask(request(DELETE_TOPICS, 3, body))
        answer.take(4 + 4)
        answer.take(answer.unpack("h"))
        answer.expect_success(f"DeleteTopics for {name}")
        wait_until(
            lambda: self.describe_topic(name),
            lambda topic: topic.error_code or topic.topic_id != deleted_id,
            what=f"the deletion of {name}",
            interval_s=0.001,
        )

    def end_offset(self, topic: str, partition: int = 0) -> int:
        """Return a partition's high watermark, using ListOffsets v1.

        After a start or a topic creation, the metadata can name a leader before that leader serves
        the partition. The request is therefore retried on NOT_LEADER_OR_FOLLOWER.
        """
        return retry_on_errors(lambda: self._end_offset(topic, partition), [NOT_LEADER_OR_FOLLOWER])

    def _end_offset(self, topic: str, partition: int) -> int:
        body = struct.pack(">ii", -1, 1) + string(topic)
        body += struct.pack(">iiq", 1, partition, -1)
        answer = self.ask(request(LIST_OFFSETS, 1, body))
        answer.take(4)
        answer.take(answer.unpack("h"))
        answer.take(4 + 4)  # partition count, partition
        answer.expect_success(f"ListOffsets for {topic}-{partition}")
        answer.take(8)  # timestamp
        return answer.unpack("q")
