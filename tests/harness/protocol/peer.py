"""A blocking connection that sends any API in any version, using minikafka's own codec.

This is more convenient than `Wire`, which encodes every byte by hand. The same tests also run
against Apache Kafka, which exposes any mistake in the codec.
"""

import struct
import time
from collections import deque
from collections.abc import Iterable, Mapping
from typing import Any
from uuid import UUID

from harness.protocol.wire import SOCKET_TIMEOUT_S, Reader, Wire
from minikafka.protocol.apis import request_header_version, response_class, response_header_version
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.headers import RequestHeader
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchTopic,
    ForgottenTopic,
)
from minikafka.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsTopic,
)
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from minikafka.protocol.types import ZERO_UUID, Message
from minikafka.records.batch import read_header
from minikafka.records.builder import build_batch
from minikafka.records.record import Record, decode_records

NOW_MS = int(time.time() * 1000)
FIRST_PRODUCE_WITH_IDS = 13
FIRST_FETCH_WITH_IDS = 13


def framed(
    message: Message, version: int, *, correlation_id: int = 0, client_id: str | None = "peer"
) -> bytes:
    """Encode a request with its header and size prefix."""
    api_key = type(message).api_key
    header = RequestHeader(
        request_api_key=api_key,
        request_api_version=version,
        correlation_id=correlation_id,
        client_id=client_id,
    )
    payload = encode(header, request_header_version(api_key, version)) + encode(message, version)
    return struct.pack(">i", len(payload)) + payload


class Peer(Wire):
    """A blocking connection to a broker. Use `send` and `receive` to pipeline requests."""

    def __init__(self, host: str, port: int, timeout_s: float = SOCKET_TIMEOUT_S) -> None:
        super().__init__(host, port, timeout_s)
        self._expected: deque[tuple[int, int, int]] = deque()
        self._correlation_id = 0

    def call(self, message: Message, version: int, *, client_id: str | None = "peer") -> Any:
        """Send a request and return its response. No earlier response may be outstanding."""
        self.send(message, version, client_id=client_id)
        return self.receive()

    def send(
        self,
        message: Message,
        version: int,
        *,
        client_id: str | None = "peer",
        unanswered: bool = False,
    ) -> None:
        """Send a request. Set `unanswered` if it gets no response, like Produce with acks=0."""
        self._correlation_id += 1
        if not unanswered:
            self._expected.append((type(message).api_key, version, self._correlation_id))
        self.socket.sendall(
            framed(message, version, correlation_id=self._correlation_id, client_id=client_id)
        )

    def receive(self) -> Any:
        """Return the next response, asserting that it matches the oldest request and has no extra
        bytes.
        """
        api_key, version, correlation_id = self._expected.popleft()
        (size,) = struct.unpack(">i", self._receive(4))
        data = self._receive(size)
        header_version = response_header_version(api_key, version)
        assert Reader(data).unpack("i") == correlation_id
        response, end = decode(response_class(api_key), version, data, 4 + header_version)
        assert end == len(data)
        return response

    def is_closed(self) -> bool:
        """Return whether the broker closes the connection before the timeout, without
        sending more.
        """
        try:
            return self.socket.recv(1) == b""
        except ConnectionResetError:
            return True
        except TimeoutError:
            return False


class Topic:
    """Produces to a topic and fetches from it, by name or by id as the request version requires.

    Assign a new `peer` after the broker has restarted.
    """

    def __init__(self, peer: Peer, name: str, topic_id: UUID = ZERO_UUID) -> None:
        self.peer = peer
        self.name = name
        self.topic_id = topic_id

    @classmethod
    def create(
        cls, peer: Peer, name: str, partitions: int = 1, configs: dict[str, str] | None = None
    ) -> Topic:
        """Create a topic and wait until it accepts writes."""
        peer.create_topic(name, partitions, configs)
        return cls(peer, name, peer.describe_topic(name).topic_id)

    def produce_request(
        self,
        batches: Mapping[int, bytes | None],
        version: int = 12,
        *,
        acks: int = -1,
        timeout_ms: int = 5000,
        transactional_id: str | None = None,
    ) -> ProduceRequest:
        """Build a Produce request. `batches` maps each partition index to one batch."""
        by_id = version >= FIRST_PRODUCE_WITH_IDS
        return ProduceRequest(
            transactional_id=transactional_id,
            acks=acks,
            timeout_ms=timeout_ms,
            topic_data=[
                TopicProduceData(
                    name="" if by_id else self.name,
                    topic_id=self.topic_id if by_id else ZERO_UUID,
                    partition_data=[
                        PartitionProduceData(index=index, records=records)
                        for index, records in batches.items()
                    ],
                )
            ],
        )

    def produce(self, batch: bytes | None, version: int = 12, **options: Any) -> Any:
        """Produce one batch to `partition`, by default 0, and return that partition's response."""
        partition = options.pop("partition", 0)
        client_id = options.pop("client_id", "peer")
        request = self.produce_request({partition: batch}, version, **options)
        response = self.peer.call(request, version, client_id=client_id)
        (topic,) = response.responses
        assert (topic.topic_id, topic.name) == (
            (self.topic_id, "") if version >= FIRST_PRODUCE_WITH_IDS else (ZERO_UUID, self.name)
        )
        (answer,) = topic.partition_responses
        assert answer.index == partition
        return answer

    def fetch_topic(
        self, offsets: Mapping[int, int], version: int = 12, **partition: Any
    ) -> FetchTopic:
        """Build this topic's part of a Fetch request.

        `offsets` maps partition indexes to offsets.
        """
        by_id = version >= FIRST_FETCH_WITH_IDS
        fields: dict[str, Any] = {"partition_max_bytes": 1 << 20} | partition
        return FetchTopic(
            topic="" if by_id else self.name,
            topic_id=self.topic_id if by_id else ZERO_UUID,
            partitions=[
                FetchPartition(partition=index, fetch_offset=offset, **fields)
                for index, offset in offsets.items()
            ],
        )

    def forgotten(self, *indexes: int, version: int = 12) -> ForgottenTopic:
        """Build the entry that removes partitions of this topic from a fetch session."""
        by_id = version >= FIRST_FETCH_WITH_IDS
        return ForgottenTopic(
            topic="" if by_id else self.name,
            topic_id=self.topic_id if by_id else ZERO_UUID,
            partitions=list(indexes),
        )

    def fetch(self, offset: int, version: int = 12, **options: Any) -> Any:
        """Fetch one partition without a session, and return that partition's response."""
        partition = options.pop("partition", 0)
        fields = {
            name: options.pop(name)
            for name in ("partition_max_bytes", "current_leader_epoch", "last_fetched_epoch")
            if name in options
        }
        topic = self.fetch_topic({partition: offset}, version, **fields)
        response = self.peer.call(fetch_request(topic, **options), version)
        assert response.error_code == ErrorCode.NONE
        (answered,) = response.responses
        assert (answered.topic_id, answered.topic) == (topic.topic_id, topic.topic)
        (answer,) = answered.partitions
        assert answer.partition_index == partition
        return answer


def fetch_request(*topics: FetchTopic, **fields: Any) -> FetchRequest:
    """Build a consumer's Fetch request. By default it has no session and does not wait."""
    defaults: dict[str, Any] = {
        "max_wait_ms": 0,
        "min_bytes": 1,
        "max_bytes": 50 << 20,
        "session_id": 0,
        "session_epoch": -1,
    }
    return FetchRequest(topics=list(topics), **(defaults | fields))


def batch_of(*values: bytes, timestamp: int = NOW_MS, **header: Any) -> bytes:
    """Build a batch of records without keys. `header` holds further arguments for `build_batch`."""
    return build_batch([(timestamp, None, value, []) for value in values], **header)


def batch_of_size(size: int, **header: Any) -> bytes:
    """Build a batch that has one record and is exactly `size` bytes long."""
    for padding in range(size - 68, size - 76, -1):
        if len(made := batch_of(b"x" * padding, **header)) == size:
            return made
    raise AssertionError(f"no batch of one record has {size} bytes")


def records_of(data: bytes | memoryview) -> list[Record]:
    """Decode all records of a sequence of complete batches."""
    return [record for batch in batches_of(data) for record in decode_records(batch)]


def batches_of(data: bytes | memoryview) -> list[memoryview]:
    """Split `data` into batches, and assert that the last one is complete."""
    view = memoryview(data)
    found = []
    while view:
        size = read_header(view).size_bytes
        assert size <= len(view), "the last batch is truncated"
        found.append(view[:size])
        view = view[size:]
    return found


def changed(batch: bytes, at: int, value: bytes) -> bytes:
    """Return a copy of `batch` with `value` written at position `at`. The CRC is not updated."""
    return batch[:at] + value + batch[at + len(value) :]


def offsets_request(described: Iterable[Any], leader_id: int) -> ListOffsetsRequest:
    """Ask for the earliest offsets of a leader's partitions among the topics of Metadata."""
    earliest = -2
    topics = [
        ListOffsetsTopic(
            name=topic.name,
            partitions=[
                ListOffsetsPartition(partition_index=each.partition_index, timestamp=earliest)
                for each in topic.partitions
                if each.leader_id == leader_id
            ],
        )
        for topic in described
    ]
    return ListOffsetsRequest(replica_id=-1, topics=topics)
