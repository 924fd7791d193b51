"""Sends random and malformed requests over pipelined connections, and validates every response.

Each request has a unique correlation id. The broker may either send a well-formed response in the
right order, or close the connection. It must respond to a well-formed request. Requests that were
pipelined after one that closed the connection are sent again on a new connection.
"""

import contextlib
import gzip
import json
import random
import struct
import uuid
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer, framed
from harness.protocol.wire import API_VERSIONS, AnswerError

from long_runs.robustness.mutation import Mutator
from long_runs.robustness.values import RequestGenerator
from minikafka.protocol.apis import (
    ApiKey,
    request_class,
    request_header_version,
    response_class,
    response_header_version,
    valid_versions,
)
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.errors import ProtocolError
from minikafka.protocol.framing import split_request
from minikafka.protocol.headers import RequestHeader
from minikafka.protocol.messages.api_versions import ApiVersionsRequest
from minikafka.protocol.messages.delete_topics import DeleteTopicsRequest
from minikafka.protocol.messages.metadata import MetadataRequest
from minikafka.protocol.schema import fields_of
from minikafka.protocol.types import Struct

VECTORS = Path(__file__).parents[2] / "conformance" / "vectors" / "kafka-4.3.jsonl.gz"
PIPELINE_DEPTH = 16
SILENCE_S = 2.0
SENTINEL = -77
TOPICS = 4
PARTITIONS_MAX = 200
BAD_PREFIX_SHARE = 0.04
WELL_FORMED_SHARE = 0.35
# For these APIs, Kafka closes the connection if an enum field has an unknown value.
MAY_CLOSE = (ApiKey.DESCRIBE_ACLS, ApiKey.CREATE_ACLS, ApiKey.DELETE_ACLS)


class FuzzRequest:
    """A request to send. `data` holds its bytes without the size prefix."""

    __slots__ = ("correlation_id", "data", "is_well_formed", "tries")

    def __init__(self, data: bytes, correlation_id: int, *, is_well_formed: bool) -> None:
        stamped = bytearray(data)
        if len(stamped) >= 8:
            struct.pack_into(">i", stamped, 4, correlation_id)
        self.data = bytes(stamped)
        self.correlation_id = correlation_id
        self.is_well_formed = is_well_formed
        self.tries = 0

    @property
    def api(self) -> tuple[int, int]:
        """The API key and version in the request's bytes."""
        key, version = struct.unpack_from(">hh", self.data.ljust(4, b"\0"))
        return key, version

    @property
    def may_go_unanswered(self) -> bool:
        """Whether this is a Produce request, which gets no response if it has acks=0."""
        return self.api[0] == ApiKey.PRODUCE

    @property
    def must_be_answered(self) -> bool:
        return self.is_well_formed and not self.may_go_unanswered and self.api[0] not in MAY_CLOSE

    def __str__(self) -> str:
        return (
            f"{self.api} {'well-formed' if self.is_well_formed else 'corrupted'} {self.data.hex()}"
        )


class BadAnswerError(AssertionError):
    """The broker sent an invalid response, or closed a connection when it had to respond."""


class Fuzzer:
    """Sends generated requests to one broker, and counts the results in `outcomes`."""

    def __init__(self, broker: RunningBroker, seed: int) -> None:
        self.broker = broker
        self.source = random.Random(seed)
        self.outcomes: Counter[str] = Counter()
        self.errors: Counter[int] = Counter()
        self.served: dict[int, tuple[int, int]] = {}
        self._topics: list[tuple[str, uuid.UUID]] = []
        self._correlation_id = 0
        self._peer: Peer | None = None
        with Peer(broker.host, broker.port) as peer:
            self.served = peer.api_versions()
        self._generator = RequestGenerator(self.source, self._topics)
        self._vectors = list(self._vector_payloads())
        self._mutator = Mutator(self.source, self._vectors)

    # --- generating requests

    def _vector_payloads(self) -> Iterator[bytes]:
        """Yield the requests that Kafka's own serializers wrote, for all APIs that the broker
        serves.
        """
        with gzip.open(VECTORS, "rt") as lines:
            for line in lines:
                vector = json.loads(line)
                if vector["type"] == "request" and vector["apiKey"] in self.served:
                    key, version = vector["apiKey"], vector["version"]
                    yield _header(key, version) + bytes.fromhex(vector["hex"])

    def _well_formed_payload(self) -> bytes:
        key = ApiKey(self.source.choice(sorted(self.served)))
        low, high = self.served[key]
        version = self.source.randint(max(low, valid_versions(key)[0]), high)
        return _header(key, version) + encode(self._generator.request(key, version), version)

    def _next_request(self) -> FuzzRequest:
        self._correlation_id += 1
        lot = self.source.random()
        if lot < WELL_FORMED_SHARE:
            return FuzzRequest(
                self._well_formed_payload(), self._correlation_id, is_well_formed=True
            )
        payload = self._well_formed_payload() if lot < 0.7 else self.source.choice(self._vectors)
        shot = FuzzRequest(
            self._mutator.damaged(payload), self._correlation_id, is_well_formed=False
        )
        return shot if not _is_costly(shot) else self._next_request()

    # --- sending

    def run(self, count: int) -> None:
        """Send `count` requests and validate the responses. Raises BadAnswerError."""
        waiting: list[FuzzRequest] = []
        while count > 0 or waiting:
            if count > 0 and self.source.random() < BAD_PREFIX_SHARE:
                self._bad_prefix(self._next_request().data)
                count -= 1
            while count > 0 and len(waiting) < PIPELINE_DEPTH:
                waiting.append(self._next_request())
                count -= 1
            waiting = self._send_pipelined(waiting)

    def renew_topics(self) -> None:
        """Delete all topics, and create new ones for the requests to refer to."""
        self.delete_topics()
        self._topics.clear()
        with Peer(self.broker.host, self.broker.port) as peer:
            for number in range(TOPICS):
                name = f"storm-{number}"
                configs = {"cleanup.policy": "compact"} if number == 1 else {}
                # One of the generated Metadata requests may have created the topic already.
                with contextlib.suppress(AnswerError):
                    peer.create_topic(name, 3, configs)
                self._topics.append((name, peer.describe_topic(name).topic_id))

    def delete_topics(self) -> int:
        """Delete all topics and return their number."""
        with Peer(self.broker.host, self.broker.port) as peer:
            listed = peer.call(MetadataRequest(topics=None), 4).topics
            names = [topic.name for topic in listed if topic.name is not None]
            if names:
                peer.call(DeleteTopicsRequest(topic_names=names, timeout_ms=30_000), 3)
            return len(names)

    def _connection(self) -> Peer:
        if self._peer is None:
            self._peer = Peer(self.broker.host, self.broker.port, SILENCE_S)
            self.outcomes["connections"] += 1
        return self._peer

    def _drop_connection(self) -> None:
        if self._peer is not None:
            self._peer.socket.close()
            self._peer = None

    def close(self) -> None:
        self._drop_connection()

    def _bad_prefix(self, payload: bytes) -> None:
        """Send a frame with a wrong size prefix. The broker must close no later than the client
        does.
        """
        size = self.source.choice(
            (0, -1, 2**31 - 1, -(2**31), len(payload) - 1, len(payload) + 1, 1, 9, 104_857_601)
        )
        self.outcomes["bad prefix"] += 1
        with Peer(self.broker.host, self.broker.port) as peer:
            try:
                peer.socket.sendall(struct.pack(">i", size) + payload)
                peer.socket.shutdown(1)
                while peer.socket.recv(1 << 16):
                    pass
            except ConnectionError:
                pass
            except TimeoutError as error:
                raise BadAnswerError(
                    f"the connection stayed open after size prefix {size}"
                ) from error

    def _send_pipelined(self, shots: list[FuzzRequest]) -> list[FuzzRequest]:
        """Send the requests followed by a sentinel, and return those that must be sent again."""
        peer = self._connection()
        sentinel = framed(ApiVersionsRequest(), 0, correlation_id=SENTINEL)
        frames = [struct.pack(">i", len(shot.data)) + shot.data for shot in shots]
        left = list(shots)
        try:
            peer.socket.sendall(b"".join(frames) + sentinel)
            while True:
                answer = _receive(peer)
                (correlation_id,) = struct.unpack_from(">i", answer)
                if correlation_id == SENTINEL:
                    self._passed_over(left)
                    return []
                left = self._match(left, correlation_id, answer)
        except TimeoutError:
            self._drop_connection()
            self._assert_broker_responds()
            self.outcomes["waits"] += 1
            return left[1:]
        except ConnectionError:
            self._drop_connection()
            return self._closed(left)

    def _passed_over(self, shots: list[FuzzRequest]) -> None:
        for shot in shots:
            if not shot.may_go_unanswered:
                raise BadAnswerError(f"the broker skipped the response to {shot}")
            self.outcomes["unanswered"] += 1

    def _match(
        self, left: list[FuzzRequest], correlation_id: int, answer: bytes
    ) -> list[FuzzRequest]:
        """Validate a response, and return the requests that still await theirs."""
        for position, shot in enumerate(left):
            if shot.correlation_id == correlation_id:
                self._passed_over(left[:position])
                self._validate(shot, answer)
                return left[position + 1 :]
        raise BadAnswerError(f"a response has an unknown correlation id: {answer.hex()}")

    def _closed(self, left: list[FuzzRequest]) -> list[FuzzRequest]:
        """Handle a closed connection, and return the requests that must be sent again.

        Either the first unanswered request caused the close, or its response was lost with the
        connection.
        """
        if not left:
            return []
        blamed, rest = left[0], left[1:]
        if blamed.must_be_answered:
            blamed.tries += 1
            if blamed.tries > 3:
                raise BadAnswerError(f"a well-formed request closed the connection: {blamed}")
            if blamed.tries > 1:
                self._send_alone(blamed)
                return rest
            return left
        self.outcomes["closed"] += 1
        return rest

    def _send_alone(self, shot: FuzzRequest) -> None:
        for again in self._send_pipelined([shot]):
            self._send_alone(again)

    def _assert_broker_responds(self) -> None:
        with Peer(self.broker.host, self.broker.port) as peer:
            peer.api_versions()

    # --- validating responses

    def _validate(self, shot: FuzzRequest, answer: bytes) -> None:
        self.errors.update(self._error_codes_in(shot, answer))
        self.outcomes["answered"] += 1

    def _error_codes_in(self, shot: FuzzRequest, answer: bytes) -> list[int]:
        """Decode a response, and return its error codes. Raises BadAnswerError if it is invalid."""
        key, version = shot.api
        if key not in self.served:
            raise BadAnswerError(
                f"the broker responded to an API that it does not advertise: {shot}"
            )
        low, high = self.served[key]
        if not low <= version <= high:
            if key != API_VERSIONS:
                raise BadAnswerError(f"the broker responded to an unadvertised version: {shot}")
            version = 0
        start = 4 + response_header_version(key, version)
        try:
            response, end = decode(response_class(key), version, answer, start)
        except ProtocolError as error:
            raise BadAnswerError(f"{error} in {answer.hex()} to {shot}") from error
        if end != len(answer):
            raise BadAnswerError(f"{len(answer) - end} extra bytes in the response to {shot}")
        return list(_error_codes(response, version))


def _is_costly(shot: FuzzRequest) -> bool:
    """Return whether the request would unregister the broker or create very many partitions."""
    key, version = shot.api
    if key == ApiKey.UNREGISTER_BROKER:
        return True
    if key not in (ApiKey.CREATE_TOPICS, ApiKey.CREATE_PARTITIONS):
        return False
    try:
        start = split_request(memoryview(shot.data))[1]
        request: Any = decode(request_class(key), version, shot.data, start)[0]
    except ProtocolError, LookupError:
        return False
    field = "num_partitions" if key == ApiKey.CREATE_TOPICS else "count"
    return any(getattr(topic, field) > PARTITIONS_MAX for topic in request.topics)


def _header(key: int, version: int) -> bytes:
    header = RequestHeader(
        request_api_key=key, request_api_version=version, correlation_id=0, client_id="storm"
    )
    return encode(header, request_header_version(key, version))


def _receive(peer: Peer) -> bytes:
    (size,) = struct.unpack(">i", peer._receive(4))
    return peer._receive(size)


def _error_codes(value: Struct, version: int) -> Iterator[int]:
    for field in fields_of(type(value)):
        inner: Any = getattr(value, field.name)
        if field.name == "error_code" and field.since <= version <= field.until:
            yield inner
        elif field.struct is not None and inner is not None:
            for element in inner if field.is_array else [inner]:
                yield from _error_codes(element, version)
