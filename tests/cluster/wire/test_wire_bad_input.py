"""Broken, malicious and slow clients cannot harm a broker or use much of its memory.

`make robustness` runs a larger version of the first test.
"""

import contextlib
import os
import signal
import socket
import struct
import time
import uuid
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker, Software, free_port, target
from harness.protocol.peer import Peer, Topic, batch_of, batch_of_size, fetch_request, framed
from harness.waiting import wait_until
from long_runs.robustness import process
from long_runs.robustness.logins import SaslFuzzer, broker_with_sasl
from long_runs.robustness.trial import Trial, serve_normally

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.api_versions import ApiVersionsRequest
from minikafka.protocol.messages.metadata import MetadataRequest

MIB = 1 << 20
SEED = 20_260_101

pytestmark = pytest.mark.skipif(
    target() is Software.APACHE, reason="Apache Kafka does not guarantee this"
)
needs_proc = pytest.mark.skipif(not process.available(), reason="needs /proc to measure the broker")


@pytest.fixture
def warm_broker(own_broker: RunningBroker) -> RunningBroker:
    """A broker that has served some requests, so that lazy imports do not count as growth."""
    serve_normally(own_broker)
    with Peer(own_broker.host, own_broker.port) as peer:
        peer.call(MetadataRequest(topics=None), 12)
        peer.call(ApiVersionsRequest(), 3)
    return own_broker


def rss(broker: RunningBroker) -> int:
    """Wait until the broker's resident memory is steady, and return it in bytes."""
    seen: list[int] = []

    def is_steady() -> bool:
        seen.append(process.rss_kib(broker.pid))
        return len(seen) >= 15 and len(set(seen[-15:])) == 1

    wait_until(is_steady, what=lambda: f"steady memory use: {seen[-15:]}", interval_s=0.01)
    return seen[-1] << 10


@pytest.mark.slow
@needs_proc
@pytest.mark.real_start
def test_five_thousand_bad_requests(tmp_path: Path) -> None:
    with RunningBroker(tmp_path) as broker:
        trial = Trial(broker, SEED)
        assert list(trial.steps(5000))[-1:] == [5000], trial.faults()
        assert trial.faults() == []
        outcomes = trial.fuzzer.outcomes
        assert outcomes["answered"] > 1000
        assert outcomes["closed"] > 1000
        assert len(trial.fuzzer.errors) > 20


@pytest.mark.slow
@needs_proc
@pytest.mark.real_start
def test_a_thousand_bad_frames_before_and_during_logins(tmp_path: Path) -> None:
    sasl_port = free_port()
    with broker_with_sasl(tmp_path, sasl_port) as broker:
        trial = Trial(broker, SEED, SaslFuzzer(broker, SEED, sasl_port))
        assert list(trial.steps(1000))[-1:] == [1000], trial.faults()
        assert trial.faults() == []
        assert trial.fuzzer.outcomes["answered"] > 1000


@pytest.mark.parametrize("size", [2**31 - 1, 104_857_601, 0, -1, -(2**31)])
def test_invalid_frame_size_closes_the_connection_immediately(
    shared_broker: RunningBroker, size: int
) -> None:
    """Waiting for the body would last until the idle timeout of 10 minutes."""
    with Peer(shared_broker.host, shared_broker.port) as peer:
        peer.socket.sendall(struct.pack(">i", size))
        assert peer.is_closed()


def test_connection_with_half_a_request_is_closed_when_idle(tmp_path: Path) -> None:
    halves = [b"", b"\0\0", struct.pack(">i", 1000), framed(ApiVersionsRequest(), 0)[:-1]]
    with RunningBroker(tmp_path, {"connections.max.idle.ms": "400"}) as broker:

        def seconds_until_closed() -> float:
            started = time.perf_counter()
            with contextlib.ExitStack() as stack:
                quiet = [stack.enter_context(Peer(broker.host, broker.port)) for _ in halves]
                for peer, half in zip(quiet, halves, strict=True):
                    peer.socket.sendall(half)
                assert all(peer.is_closed() for peer in quiet)
            elapsed = time.perf_counter() - started
            assert elapsed > 0.3
            return elapsed

        def create_topic() -> Topic:
            with Peer(broker.host, broker.port) as peer:
                return Topic.create(peer, f"waited-for-{uuid.uuid4()}")

        # A busy machine can delay any one attempt, or stall this process beyond the idle timeout.
        wait_until(seconds_until_closed, lambda elapsed: elapsed < 2)
        topic = wait_until(create_topic, tolerate=ConnectionError)

        # A connection whose fetch is waiting is not idle.
        fetch = fetch_request(topic.fetch_topic({0: 0}), max_wait_ms=1000)
        with Peer(broker.host, broker.port) as peer:
            peer.send(fetch, 12)
            peer.send(topic.produce_request({0: batch_of(b"x")}), 12)
            assert peer.receive().responses[0].partitions[0].error_code == ErrorCode.NONE
            assert peer.receive().responses[0].partition_responses[0].error_code == ErrorCode.NONE


@needs_proc
@pytest.mark.real_start
def test_announcing_a_large_request_allocates_little_memory(warm_broker: RunningBroker) -> None:
    before = rss(warm_broker)
    with contextlib.ExitStack() as stack:
        for _ in range(20):
            peer = stack.enter_context(Peer(warm_broker.host, warm_broker.port))
            header = framed(ApiVersionsRequest(), 0)[4:]
            peer.socket.sendall(struct.pack(">i", 100 * MIB) + header)
        with Peer(warm_broker.host, warm_broker.port) as peer:
            peer.api_versions()  # This is read after all the others.
        assert rss(warm_broker) - before < 4 * MIB


@pytest.mark.slow
@pytest.mark.parametrize("send_path", ["write", "sendfile"])
@needs_proc
@pytest.mark.real_start
def test_consumer_that_does_not_read_uses_little_memory(tmp_path: Path, send_path: str) -> None:
    count = 6
    with RunningBroker(tmp_path, {"minikafka.send.path": send_path}) as broker:
        serve_normally(broker)
        with Peer(broker.host, broker.port) as peer:
            topic = Topic.create(peer, "large")
            batch = batch_of_size(MIB)
            for _ in range(40):
                assert topic.produce(batch).error_code == ErrorCode.NONE
        before = rss(broker)
        request = fetch_request(topic.fetch_topic({0: 0}, partition_max_bytes=40 * MIB))
        with contextlib.ExitStack() as stack:
            slow = [stack.enter_context(Peer(broker.host, broker.port)) for _ in range(count)]
            for peer in slow:
                peer.send(request, 12)
            for peer in slow:
                assert peer.socket.recv(1, socket.MSG_PEEK)
            assert rss(broker) - before < count * 2 * MIB
            # The slow consumers still get everything.
            for peer in slow:
                (partition,) = peer.receive().responses[0].partitions
                assert len(partition.records) == 40 * len(batch)


@needs_proc
@pytest.mark.real_start
def test_client_that_never_reads_responses_uses_little_memory(warm_broker: RunningBroker) -> None:
    """The broker stops reading from a client that sends requests but never reads the responses."""
    before = rss(warm_broker)
    with contextlib.ExitStack() as stack:
        questions = memoryview(framed(MetadataRequest(topics=None), 12) * 1_000_000)
        for _ in range(4):
            peer = stack.enter_context(Peer(warm_broker.host, warm_broker.port))
            peer.socket.settimeout(0.3)  # Stop when sending makes no progress.
            sent = 0
            with contextlib.suppress(TimeoutError):
                while sent < len(questions):
                    sent += peer.socket.send(questions[sent:])
            assert sent < len(questions), "the broker kept reading"
        assert rss(warm_broker) - before < 4 * 2 * MIB
    with Peer(warm_broker.host, warm_broker.port) as peer:
        peer.api_versions()


@needs_proc
@pytest.mark.real_start
def test_thousand_idle_connections_use_little_memory(warm_broker: RunningBroker) -> None:
    before = rss(warm_broker)
    with contextlib.ExitStack() as stack:
        for number in range(1000):
            peer = stack.enter_context(Peer(warm_broker.host, warm_broker.port))
            if number % 2:
                peer.api_versions()
        assert rss(warm_broker) - before < 10 * MIB
        serve_normally(warm_broker)
    wait_until(lambda: process.descriptor_count(warm_broker.pid), lambda count: count <= 100)


def test_bad_clients_do_not_affect_a_good_client(shared_broker: RunningBroker) -> None:
    """A well-behaved client is served while other connections send garbage."""
    with Peer(shared_broker.host, shared_broker.port) as good:
        topic = Topic.create(good, f"good-{uuid.uuid4()}")
        for number in range(200):
            with Peer(shared_broker.host, shared_broker.port) as bad:
                bad.socket.sendall(b"GET / HTTP/1.1\r\n\r\n" if number % 2 else b"\x16\x03\x01\0")
                assert topic.produce(batch_of(b"x")).base_offset == number


@needs_proc
@pytest.mark.real_start
def test_a_thousand_clients_that_connect_together_are_all_queued(tmp_path: Path) -> None:
    """The listen backlog must hold all connections while the broker is not accepting any."""
    count = min(1000, int(Path("/proc/sys/net/core/somaxconn").read_text()))
    with contextlib.ExitStack() as stack:
        broker = stack.enter_context(RunningBroker(tmp_path, {}))
        address = broker.host, broker.port
        os.kill(broker.pid, signal.SIGSTOP)
        try:
            clients = [
                stack.enter_context(socket.create_connection(address, 20)) for _ in range(count)
            ]
        finally:
            os.kill(broker.pid, signal.SIGCONT)
        for client in clients:
            client.sendall(framed(ApiVersionsRequest(), 0, correlation_id=7))
        assert {client.recv(8, socket.MSG_WAITALL)[4:] for client in clients} == {b"\0\0\0\7"}
