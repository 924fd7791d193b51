"""Replays requests that were recorded against Apache Kafka 4.3.0, and compares the responses.

The exchanges were recorded on three brokers with one new topic. The requests are sent once, in the
recorded order. Each test compares one response field by field. Only cluster-specific values, such
as ids and addresses, and the default for flushing may differ.
"""

import gzip
import json
import socket
import struct
from collections.abc import Iterator
from typing import Any, NamedTuple
from uuid import UUID

import pytest
from conformance.recordings import VECTORS
from harness.brokers.broker import RunningBroker
from harness.waiting import TIMEOUT_S, wait_until

from minikafka.protocol.apis import ApiKey, response_class, response_header_version
from minikafka.protocol.codec import decode
from minikafka.protocol.messages.create_topics import CreateTopicsResponse
from minikafka.protocol.schema import fields_of
from minikafka.protocol.types import Struct

RECORDED = VECTORS / "exchanges-4.3.jsonl.gz"

# These fields identify something in the recorded cluster.
OWN = {
    "broker_id",
    "cluster_id",
    "controller_id",
    "finalized_features_epoch",
    "host",
    "isr_nodes",
    "leader",  # the member id of a group's leader
    "leader_id",
    "member_id",
    "node_id",
    "port",
    "rack",
    "replica_nodes",
    "topic_id",
}
# These lists have one element per node, so only the first element is compared.
AS_MANY_AS_NODES = {"brokers", "node_endpoints"}
# These lists are unordered, and have grown since Kafka 4.3. Other tests compare them with 4.4.
GROWN = {"api_keys", "configs", "finalized_features", "supported_features"}
# In those lists, these fields may be higher than in Kafka 4.3.
RAISED = {"max_version", "max_version_level", "min_version_level"}

# A single broker cannot give the same response for these lines, for the stated reasons.
_OF_A_PRODUCER = "the request has a producer id of the recorded cluster, protected by a CRC"
DIFFERENT = dict.fromkeys(range(65, 75), _OF_A_PRODUCER) | {
    23: "the recorded broker did not lead the partition",
    31: "the recorded broker did not lead the partition",
    58: "the response lists groups that were created outside the recording",
    81: "the response describes a quorum of three nodes",
    85: "the response has quotas that were set outside the recording",
    86: "a default broker does not advertise GetTelemetrySubscriptions",
}
# The responses of these lines report a default that is safer than Kafka's.
SAFER = {5: [".topics[0].configs[flush.messages].value: '9223372036854775807', ours '1'"]}


class Exchange(NamedTuple):
    """A recorded request and its response, both with headers but without size prefixes."""

    line: int
    key: int
    version: int
    request: bytes
    response: bytes

    @property
    def name(self) -> str:
        return f"{self.line}-{ApiKey(self.key).name}-v{self.version}"


def read_exchanges() -> list[Exchange]:
    exchanges = []
    for number, line in enumerate(gzip.decompress(RECORDED.read_bytes()).splitlines()):
        pair = json.loads(line)
        request, response = bytes.fromhex(pair["request"]), bytes.fromhex(pair["response"])
        exchanges.append(Exchange(number, pair["key"], pair["version"], request, response))
    return exchanges


EXCHANGES = read_exchanges()
COMPARABLE = [exchange for exchange in EXCHANGES if exchange.line not in DIFFERENT]


def decode_response(exchange: Exchange, data: bytes) -> Any:
    key, version = exchange.key, exchange.version
    position = 4 + response_header_version(key, version)
    response, end = decode(response_class(key), version, data, position)
    assert end == len(data), "bytes behind the answer"
    return response


class Client:
    """Sends recorded requests, replacing the recorded topic and member ids with the
    current ones.
    """

    def __init__(self, host: str, port: int) -> None:
        self.socket = socket.create_connection((host, port), timeout=TIMEOUT_S)
        self.ids: dict[bytes, bytes] = {}

    def ask(self, exchange: Exchange) -> bytes:
        request = exchange.request
        for theirs, ours in self.ids.items():
            request = request.replace(theirs, ours)
        self.socket.sendall(struct.pack(">i", len(request)) + request)
        (size,) = struct.unpack(">i", self._receive(4))
        data = self._receive(size)
        if exchange.key == ApiKey.CREATE_TOPICS and exchange.version == 7:
            self._learn_ids(
                decode_response(exchange, exchange.response), decode_response(exchange, data)
            )
        if exchange.key == ApiKey.JOIN_GROUP:
            theirs = decode_response(exchange, exchange.response).member_id.encode()
            self.ids[theirs] = decode_response(exchange, data).member_id.encode()
        return data

    def await_coordinator(self, exchange: Exchange) -> None:
        """Repeat FindCoordinator until the offsets topic exists, as it did during the recording."""
        wait_until(lambda: not decode_response(exchange, self.ask(exchange)).error_code)

    def _learn_ids(self, theirs: CreateTopicsResponse, ours: CreateTopicsResponse) -> None:
        for their_topic, our_topic in zip(theirs.topics, ours.topics, strict=True):
            self.ids[their_topic.topic_id.bytes] = our_topic.topic_id.bytes

    def _receive(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            more = self.socket.recv(size - len(data))
            if not more:
                raise ConnectionError("the broker closed the connection")
            data += more
        return data

    def close(self) -> None:
        self.socket.close()


@pytest.fixture(scope="module")
def answers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[int, bytes]]:
    """minikafka's response for each comparable line of the recording."""
    settings = {"broker.rack": "r1", "min.insync.replicas": "2"}  # as in the recording
    with RunningBroker(tmp_path_factory.mktemp("exchanges"), settings) as broker:
        client = Client(broker.host, broker.port)
        client.await_coordinator(next(e for e in EXCHANGES if e.key == ApiKey.FIND_COORDINATOR))
        yield {exchange.line: client.ask(exchange) for exchange in COMPARABLE}
        client.close()


@pytest.mark.parametrize("exchange", COMPARABLE, ids=lambda exchange: exchange.name)
def test_response_equals_kafkas_response(exchange: Exchange, answers: dict[int, bytes]) -> None:
    expected = decode_response(exchange, exchange.response)
    ours = decode_response(exchange, answers[exchange.line])
    assert list(differences(expected, ours, "")) == SAFER.get(exchange.line, [])


def test_recording_is_complete() -> None:
    assert len(EXCHANGES) == 89


def differences(expected: Any, ours: Any, path: str) -> Iterator[str]:
    """Yield a description of each field in which `ours` differs from the recorded response."""
    name = path.rpartition(".")[2].partition("[")[0]
    if isinstance(expected, list) and isinstance(ours, list):
        yield from list_differences(expected, ours, path, name)
    elif isinstance(expected, Struct):
        if type(ours) is not type(expected):
            yield f"{path}: {expected!r}, ours {ours!r}"
            return
        for field in fields_of(type(expected)):
            theirs, own = getattr(expected, field.name), getattr(ours, field.name)
            yield from differences(theirs, own, f"{path}.{field.name}")
    elif name in OWN:
        if kind_of(expected) != kind_of(ours):
            yield f"{path}: {expected!r}, ours {ours!r}"
    elif (ours < expected) if name in RAISED else (ours != expected):
        yield f"{path}: {expected!r}, ours {ours!r}"


def list_differences(expected: list[Any], ours: list[Any], path: str, name: str) -> Iterator[str]:
    if name in GROWN:
        named = {key_of(element): element for element in ours}
        for element in expected:
            key = key_of(element)
            yield from differences(element, named.get(key), f"{path}[{key}]")
        return
    if name in AS_MANY_AS_NODES:
        expected, ours = expected[:1], ours[:1]
    if len(expected) != len(ours):
        yield f"{path}: {len(expected)} elements, ours {len(ours)}: {ours!r}"
        return
    for index, (theirs, own) in enumerate(zip(expected, ours, strict=True)):
        yield from differences(theirs, own, f"{path}[{index}]")


def key_of(element: Any) -> Any:
    return element.api_key if hasattr(element, "api_key") else element.name


def kind_of(value: Any) -> str:
    """Classify a cluster-specific value. Two values match if both are set or both are unset."""
    if value is None or value in ("", -1, UUID(int=0)):
        return "unset"
    return "list" if isinstance(value, list) else "set"
