"""Tests quotas, size limits, idle connections, resets, and hosts with several addresses."""

import asyncio
import errno
import socket
import struct
from collections.abc import AsyncIterator, Callable
from contextlib import ExitStack, asynccontextmanager, suppress
from random import Random
from typing import Any

import pytest
import uvloop
from harness.hosts.ipv6 import needs_ipv6
from harness.protocol.scripted import TOPIC, ScriptedCluster

from minikafka.channel.channel import Channel
from minikafka.channel.connector import open_channel
from minikafka.channel.errors import ConnectionLost
from minikafka.channel.tcp import resolve
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.codec import decoder, encode
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.delete_topics import DeletableTopicResult, DeleteTopicsResponse
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from minikafka.protocol.messages.produce import ProduceRequest, ProduceResponse
from minikafka.runtime.tasks import let_loop_poll
from minikafka_client import Admin, BrokerError, DeliveryTimeout, Producer, Timeout
from minikafka_client.cluster import Cluster
from minikafka_client.config import ClientConfig


def edit(scripted: ScriptedCluster, api: ApiKey, **fields: object) -> list[float]:
    """Set fields in every response of an API, and return a live list of its request times."""
    times: list[float] = []

    def answer(request: Any) -> Any:
        times.append(asyncio.get_running_loop().time())
        response = scripted.answer(scripted.nodes[0], request)
        for name, value in fields.items():
            setattr(response, name, value)
        return response

    for node in scripted.nodes:
        node.answers[api] = answer
    return times


@asynccontextmanager
async def started(scripted: ScriptedCluster, **options: object) -> AsyncIterator[Cluster]:
    cluster = Cluster(ClientConfig.of(scripted.bootstrap, options))
    try:
        await cluster.start(30)
        yield cluster
    finally:
        await cluster.close()


async def test_a_throttled_producer_waits(scripted: ScriptedCluster) -> None:
    times = edit(scripted, ApiKey.PRODUCE, throttle_time_ms=300)
    async with Producer(scripted.bootstrap) as producer:
        await producer.send(TOPIC, b"1")
        await producer.send(TOPIC, b"2")
        assert producer.metrics()["throttle-time-total"] == pytest.approx(600, abs=5)
    assert times[1] - times[0] >= 0.29


async def test_metadata_requests_are_throttled_and_timeouts_name_the_quota(
    scripted: ScriptedCluster,
) -> None:
    async with started(scripted) as cluster:
        times = edit(scripted, ApiKey.METADATA, throttle_time_ms=300)
        for _ in range(2):
            await cluster.ask(0, MetadataRequest(), MetadataResponse, cluster.deadline())
        assert times[1] - times[0] >= 0.29
        times = edit(scripted, ApiKey.METADATA, throttle_time_ms=600_000)
        await cluster.ask(0, MetadataRequest(), MetadataResponse, cluster.deadline())
        with pytest.raises(Timeout, match="throttles this client"):
            await cluster.ask(0, MetadataRequest(), MetadataResponse, cluster.deadline(0.05))
        await cluster.refresh([], 30)  # This request uses another connection.
        assert len(times) == 2


async def test_a_record_that_expires_while_throttled_is_not_sent(scripted: ScriptedCluster) -> None:
    edit(scripted, ApiKey.PRODUCE, throttle_time_ms=600_000)
    async with Producer(scripted.bootstrap, delivery_timeout_ms=1000) as producer:
        await producer.send(TOPIC, b"1")
        with pytest.raises(DeliveryTimeout, match="quota"):
            await producer.send(TOPIC, b"2")
    assert scripted.stored == [b"1"]


async def test_throttling_does_not_count_against_a_timeout(scripted: ScriptedCluster) -> None:
    async with started(scripted) as cluster:
        channel = await cluster.channel(0, 30)
        channel._transport.pause_reading()  # This simulates a broker that has stopped reading.
        body, read = [encode(MetadataRequest(), 12)], decoder(MetadataResponse, 12)
        answer = channel.call_encoded(ApiKey.METADATA, 12, body, read, 0.1)
        channel.note_throttle(30_000)
        asyncio.get_running_loop().call_later(0.3, channel._transport.resume_reading)
        assert (await answer).cluster_id == "scripted"


@pytest.mark.parametrize("compression", [None, "gzip"])
async def test_no_request_exceeds_the_limit(scripted: ScriptedCluster, compression: Any) -> None:
    # The client id is longer than the overhead that batches allow for.
    client_id, sizes = "c" * 700, []

    def store(request: ProduceRequest) -> ProduceResponse:
        sizes.append(15 + len(client_id) + len(encode(request, 12)))
        return scripted.store(request)

    scripted.nodes[0].answers[ApiKey.PRODUCE] = store
    random = Random(1)
    values = [random.randbytes(random.randrange(900)) for _ in range(100)]
    options: Any = {"max.request.size": "3000", "client_id": client_id, "compression": compression}
    async with Producer(scripted.bootstrap, **options) as producer:
        for value in values[:50]:
            producer.post(TOPIC, value)
        too_large = producer.send(TOPIC, random.randbytes(3000))
        await producer.send_many(TOPIC, values[50:])
        with pytest.raises(BrokerError, match=r"MESSAGE_TOO_LARGE.*max_request_bytes"):
            await too_large
    assert scripted.stored == values
    assert 2500 < max(sizes) <= 3000


async def test_an_idle_connection_is_closed_and_not_replaced(scripted: ScriptedCluster) -> None:
    async with started(scripted, connections_max_idle_ms=100) as cluster:
        cluster.watch(list, lambda _: None)
        channel = await cluster.channel(0, 30)
        channel.note_throttle(600_000)
        async with asyncio.timeout(30):
            await channel.throttle.wait()
        assert "connections_max_idle_ms" in str(channel.closed)
        assert cluster.metrics.snapshot()["connection-count"] == 0
        await cluster.ask(0, MetadataRequest(), MetadataResponse, cluster.deadline())
        assert cluster.metrics.snapshot()["connection-creation-total"] == 3


@pytest.mark.parametrize("enabled", [True, False])
async def test_keepalive_option_enables_probes_after_a_minute(
    scripted: ScriptedCluster, enabled: bool
) -> None:
    async with started(scripted, socket_keepalive_enable=enabled) as cluster:
        sock = (await cluster.channel(0, 30))._transport.get_extra_info("socket")
        assert bool(sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)) == enabled
        if enabled and hasattr(socket, "TCP_KEEPIDLE"):
            assert sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE) == 60


@pytest.mark.parametrize("new_loop", [asyncio.new_event_loop, uvloop.new_event_loop])
@pytest.mark.parametrize("size", [10, 100_000])
def test_a_request_just_after_a_reset_fails_as_lost(
    new_loop: Callable[[], Any], size: int, caplog: pytest.LogCaptureFixture
) -> None:
    """The event loop detects a reset one iteration before it calls `connection_lost`."""

    async def main() -> None:
        loop, failures = asyncio.get_running_loop(), []
        with socket.create_server(("127.0.0.1", 0)) as server:
            address = server.getsockname()
            _, channel = await loop.create_connection(lambda: Channel(address, None), *address)
            with server.accept()[0] as peer:
                peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        while channel.closed is None:
            for _ in range(10):
                channel.submit(
                    ApiKey.PRODUCE, 3, [bytes(size)], 30, lambda *got: failures.append(got[2])
                )
            await let_loop_poll()
        assert set(map(type, failures)) == {ConnectionLost}
        assert caplog.messages == []

    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(main())


@pytest.mark.parametrize("new_loop", [asyncio.new_event_loop, uvloop.new_event_loop])
def test_records_survive_resets_at_any_byte(new_loop: Callable[[], Any]) -> None:
    random, scripted = Random(2), ScriptedCluster()
    values = [b"%d" % number * 200 for number in range(300)]
    relays: set[asyncio.Task[None]] = set()

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, left: int) -> None:
        while left and (data := await reader.read(left)):
            left -= len(data)
            writer.write(data)

    async def relay(port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        theirs = await asyncio.open_connection("127.0.0.1", port)
        linger = struct.pack("ii", 1, 0)
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
        ways = [
            asyncio.create_task(copy(reader, theirs[1], int(2 ** random.uniform(0, 17)))),
            asyncio.create_task(copy(theirs[0], writer, random.randrange(2000))),
        ]
        await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
        for way, end in zip(ways, (writer, theirs[1]), strict=True):
            way.cancel()
            end.transport.abort()
        await asyncio.gather(*ways, return_exceptions=True)

    async def main() -> None:
        del scripted.nodes[1]
        await (node := scripted.nodes[0]).start()
        port = node.port
        server = await asyncio.start_server(
            lambda *ends: relays.add(asyncio.create_task(relay(port, *ends))), "127.0.0.1", 0
        )
        node.port = server.sockets[0].getsockname()[1]
        quick: Any = {
            f"{what}_backoff{end}_ms": 1 for what in ("retry", "reconnect") for end in ("", "_max")
        }
        async with Producer(scripted.bootstrap, batch_bytes=5000, **quick) as producer:
            await producer.send_many(TOPIC, values)
            assert producer.metrics()["record-retry-total"]
        server.close()
        await asyncio.gather(*relays)
        await node.stop()

    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(main())
    assert scripted.stored == values


def resolve_to(monkeypatch, *ips):
    """Make every host name resolve to the given addresses."""
    loop = asyncio.get_running_loop()
    looked_up = loop.getaddrinfo

    async def getaddrinfo(host, *others, **named):
        return [found for ip in ips for found in await looked_up(ip, *others, **named)]

    monkeypatch.setattr(loop, "getaddrinfo", getaddrinfo)


async def test_next_ip_address_is_tried_after_a_silent_one(scripted, monkeypatch):
    port = scripted.nodes[0].port
    resolve_to(monkeypatch, "127.0.0.2", "127.0.0.1")
    with ExitStack() as silent:
        with suppress(OSError):  # macOS lacks this address, and drops the packets for it.
            silent.enter_context(socket.create_server(("127.0.0.2", port)))
        async with Admin(f"brokers.test:{port}", connect_timeout_ms=2000) as admin:
            assert await admin.list_topics() == [TOPIC]


@needs_ipv6
async def test_clients_and_nodes_try_ipv4_loopback_first(scripted, monkeypatch):
    port = scripted.nodes[0].port
    resolve_to(monkeypatch, "::1", "127.0.0.1")
    with socket.create_server(("::1", port), family=socket.AF_INET6) as silent:
        async with Admin(f"localhost:{port}") as admin:
            assert await admin.list_topics() == [TOPIC]
        (await open_channel("localhost", port, client_id="node", timeout_s=10)).close()
        silent.setblocking(False)
        with pytest.raises(BlockingIOError):
            silent.accept()


async def test_ipv6_loopback_is_not_tried_on_a_machine_that_lacks_it(monkeypatch):
    def bind(self, address):
        raise OSError(errno.EADDRNOTAVAIL, "Cannot assign requested address")

    resolve_to(monkeypatch, "::1", "127.0.0.1")
    monkeypatch.setattr(socket.socket, "bind", bind)
    assert await resolve("localhost", 1) == ["127.0.0.1"]


async def test_port_without_a_host_means_this_machine(scripted):
    async with Admin(f":{scripted.nodes[0].port}") as admin:
        assert await admin.list_topics() == [TOPIC]


async def test_not_controller_redirects_the_request_to_the_controller(
    scripted: ScriptedCluster,
) -> None:
    edit(scripted, ApiKey.METADATA, controller_id=1)
    for node, code in zip(scripted.nodes, (ErrorCode.NOT_CONTROLLER, ErrorCode.NONE), strict=True):
        response = DeleteTopicsResponse(responses=[DeletableTopicResult(error_code=code)])
        node.answers[ApiKey.DELETE_TOPICS] = lambda _, response=response: response
    async with Admin(scripted.bootstrap) as admin:
        await admin.delete_topic("other", timeout_ms=5000)
    assert [node.asked[ApiKey.DELETE_TOPICS] for node in scripted.nodes] == [1, 1]
