"""Tests a channel against a scripted peer, over real sockets."""

import asyncio
import struct
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

import pytest
from harness.waiting import TIMEOUT_S

from minikafka.channel.backoff import Backoff
from minikafka.channel.channel import Channel
from minikafka.channel.connector import Connector, open_channel
from minikafka.channel.errors import ConnectFailed, ConnectionLost, RequestTimedOut, UnsupportedApi
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.codec import encode
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.api_versions import ApiVersion, ApiVersionsResponse
from minikafka.protocol.messages.metadata import (
    MetadataRequest,
    MetadataResponse,
    MetadataResponseBroker,
)
from minikafka.protocol.messages.produce import ProduceRequest, ProduceResponse
from minikafka.runtime.entropy import random_source

VERSIONS = ApiVersionsResponse(
    api_keys=[
        ApiVersion(api_key=ApiKey.METADATA, min_version=0, max_version=9),
        ApiVersion(api_key=ApiKey.API_VERSIONS, min_version=0, max_version=4),
    ]
)
Conversation = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


async def read_request(reader: asyncio.StreamReader) -> tuple[int, int, int]:
    """Read one request and return its API key, version and correlation id."""
    (size,) = struct.unpack(">i", await reader.readexactly(4))
    key, version, correlation = struct.unpack(">hhi", (await reader.readexactly(size))[:8])
    return key, version, correlation


def answer(correlation: int, body: bytes, flexible: bool = False) -> bytes:
    head = struct.pack(">i", correlation) + (b"\0" if flexible else b"")
    return struct.pack(">i", len(head) + len(body)) + head + body


@asynccontextmanager
async def listening(conversation: Conversation) -> AsyncIterator[int]:
    """Serve `conversation` on a local port, and wait for all connections to close on exit."""
    serving: dict[asyncio.Task[None], None] = {}

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        serving[task] = None
        try:
            await conversation(reader, writer)
        except asyncio.IncompleteReadError, ConnectionError:
            pass
        finally:
            writer.transport.abort()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    async with server:
        yield server.sockets[0].getsockname()[1]
        if serving:
            async with asyncio.timeout(TIMEOUT_S):
                await asyncio.wait(serving)


@asynccontextmanager
async def peer(conversation: Conversation, refuse_first: bool = False) -> AsyncIterator[int]:
    """Serve a port whose connections negotiate API versions and then run `conversation`."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        _, version, correlation = await read_request(reader)
        if refuse_first:
            refusal = ApiVersionsResponse(
                error_code=ErrorCode.UNSUPPORTED_VERSION, api_keys=VERSIONS.api_keys
            )
            writer.write(answer(correlation, encode(refusal, 0)))
            _, version, correlation = await read_request(reader)
        writer.write(answer(correlation, encode(VERSIONS, version)))
        await conversation(reader, writer)

    async with listening(serve) as port:
        yield port


def long_hosts(number: int) -> list[MetadataResponseBroker]:
    return [MetadataResponseBroker(host=str(number) * 30_000) for _ in range(5)]


async def connect(port: int) -> Channel:
    return await open_channel("127.0.0.1", port, client_id="test", timeout_s=TIMEOUT_S)


async def silence(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while await reader.read(1000):
        pass


@pytest.mark.parametrize("refuse_first", [False, True])
async def test_api_versions_are_negotiated(refuse_first: bool) -> None:
    async with peer(silence, refuse_first) as port:
        channel = await connect(port)
        assert channel.version_of(ApiKey.METADATA) == 9
        assert channel.version_of(ApiKey.METADATA, at_most=5) == 5
        with pytest.raises(UnsupportedApi, match="PRODUCE"):
            await channel.call(ProduceRequest(), ProduceResponse, 1)
        channel.close()


async def test_fragmented_responses_match_their_requests_in_order() -> None:
    async def two_answers(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        asked = [await read_request(reader) for _ in range(2)]
        data = b"".join(
            answer(
                correlation,
                encode(MetadataResponse(brokers=long_hosts(number)), version),
                flexible=True,
            )
            for number, (_, version, correlation) in enumerate(asked)
        )
        for at in range(0, len(data), 70_001):
            writer.write(data[at : at + 70_001])
            await writer.drain()
        await silence(reader, writer)

    async with peer(two_answers) as port:
        channel = await connect(port)
        calls = [channel.call(MetadataRequest(), MetadataResponse, TIMEOUT_S) for _ in range(2)]
        found = [[each.host for each in got.brokers] for got in await asyncio.gather(*calls)]
        assert found == [[each.host for each in long_hosts(number)] for number in range(2)]
        assert channel.in_flight == 0
        channel.close()


async def test_unknown_tags_in_a_response_header_are_skipped() -> None:
    async def tagged(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        _, version, correlation = await read_request(reader)
        body = encode(MetadataResponse(cluster_id="c"), version)
        writer.write(answer(correlation, b"\x01\x07\x02ab" + body))
        await silence(reader, writer)

    async with peer(tagged) as port:
        channel = await connect(port)
        assert (
            await channel.call(MetadataRequest(), MetadataResponse, TIMEOUT_S)
        ).cluster_id == "c"
        channel.close()


async def test_request_timeout_closes_the_channel() -> None:
    async with peer(silence) as port:
        channel = await connect(port)
        late = channel.call(MetadataRequest(), MetadataResponse, 0.1)
        other = channel.call(MetadataRequest(), MetadataResponse, 3600)
        async with asyncio.timeout(TIMEOUT_S):
            results = await asyncio.gather(late, other, return_exceptions=True)
        assert [type(result) for result in results] == [RequestTimedOut, RequestTimedOut]
        with pytest.raises(RequestTimedOut):
            await channel.call(MetadataRequest(), MetadataResponse, 1)


async def test_lost_connection_fails_the_requests_in_flight() -> None:
    async def leave(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await read_request(reader)

    async with peer(leave) as port:
        channel = await connect(port)
        reasons: list[Exception] = []
        channel.on_close = reasons.append
        with pytest.raises(ConnectionLost):
            await channel.call(MetadataRequest(), MetadataResponse, TIMEOUT_S)
        assert len(reasons) == 1


@pytest.mark.parametrize(
    "nonsense", [b"\xff\xff\xff\xff", answer(99, b""), b"\0\0\0\1\0", b"HTTP/1.1 400 Bad Request"]
)
async def test_malformed_response_closes_the_channel(nonsense: bytes) -> None:
    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await read_request(reader)
        writer.write(nonsense)
        await silence(reader, writer)

    async with peer(talk) as port:
        channel = await connect(port)
        with pytest.raises(ConnectionLost):
            await channel.call(MetadataRequest(), MetadataResponse, TIMEOUT_S)


async def test_connecting_to_a_silent_or_closed_port_fails() -> None:
    async with listening(silence) as port:
        with pytest.raises(ConnectFailed, match=r"in 0\.1 s"):
            await open_channel("127.0.0.1", port, client_id=None, timeout_s=0.1)
    with pytest.raises(ConnectFailed):
        await open_channel("127.0.0.1", port, client_id=None, timeout_s=1)


async def test_cancelled_call_does_not_affect_later_calls() -> None:
    async def answer_both(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        asked = [await read_request(reader) for _ in range(2)]
        for _, version, correlation in asked:
            writer.write(answer(correlation, encode(MetadataResponse(), version), flexible=True))
        await silence(reader, writer)

    async with peer(answer_both) as port:
        channel = await connect(port)
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.05):
                await channel.call(MetadataRequest(), MetadataResponse, TIMEOUT_S)
        await channel.call(MetadataRequest(), MetadataResponse, TIMEOUT_S)
        channel.close()


def test_backoff_doubles_up_to_its_limit_with_jitter() -> None:
    backoff = Backoff(random_source(), 100, 1000)
    for expected in (0.1, 0.2, 0.4, 0.8, 1.0, 1.0):
        assert 0.79 * expected <= backoff.next_delay_s() <= 1.21 * expected
    backoff.reset()
    assert backoff.next_delay_s() <= 0.121


async def test_cancel_aborts_a_hanging_connection_attempt() -> None:
    reached = asyncio.Event()

    async def say_nothing(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        reached.set()
        await reader.read()

    connector = Connector()
    async with listening(say_nothing) as port:
        opening = asyncio.ensure_future(
            connector.open("127.0.0.1", port, client_id="c", timeout_s=30)
        )
        await reached.wait()
        connector.cancel("the broker has restarted")
        with pytest.raises(ConnectFailed, match="the broker has restarted"):
            await opening


async def test_cancel_after_the_attempt_has_finished_does_nothing() -> None:
    async def wait(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read()

    connector = Connector()
    async with peer(wait) as port:
        channel = await connector.open("127.0.0.1", port, client_id="c", timeout_s=30)
        connector.cancel("too late")
        assert channel.closed is None
        channel.close()
    with pytest.raises(ConnectFailed):
        await connector.open("127.0.0.1", port, client_id="c", timeout_s=30)
    connector.cancel("too late")
