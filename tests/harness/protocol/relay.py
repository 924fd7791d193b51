"""A proxy in front of a real broker that can hold back requests and drop responses."""

import asyncio
import struct
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple, Protocol, Self

from harness.brokers.broker import RunningBroker
from minikafka.protocol.apis import ApiKey

_DESCRIBE_THE_BROKER = (ApiKey.METADATA, ApiKey.FIND_COORDINATOR, ApiKey.API_VERSIONS)
CLOSED = (asyncio.IncompleteReadError, ConnectionError)
"""What reading from a closed connection raises."""


class Stream(NamedTuple):
    """One side of a proxied connection."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    async def read_frame(self) -> bytes:
        """Return the next request or response, including its size prefix."""
        size = await self.reader.readexactly(4)
        return size + await self.reader.readexactly(int.from_bytes(size))


class Endpoint(Protocol):
    """The address at which a broker listens."""

    host: str
    port: int


class Proxy(ABC):
    """Accepts connections in a broker's place. A subclass decides what it forwards."""

    def __init__(self, broker: Endpoint) -> None:
        self.bootstrap = ""
        self._broker = broker
        self._replacements: dict[bytes, bytes] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    async def __aenter__(self) -> Self:
        host = self._broker.host
        self._server = await asyncio.start_server(self._accept, host, 0)
        port = self._server.sockets[0].getsockname()[1]
        self.bootstrap = f"{host}:{port}"
        theirs, ours = (host.encode() + each.to_bytes(4) for each in (self._broker.port, port))
        self._replacements[theirs] = ours
        return self

    async def __aexit__(self, *_: object) -> None:
        self._server.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    @abstractmethod
    async def _forward(self, client: Stream, broker: Stream) -> None:
        """Serve one connection. Both of its sides are closed afterwards."""

    def _for_client(self, api: ApiKey, response: bytes) -> bytes:
        """Edit a response, so that it names the proxy instead of the broker."""
        if api in _DESCRIBE_THE_BROKER:
            for theirs, ours in self._replacements.items():
                response = response.replace(theirs, ours)
        return response

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(self._serve(Stream(reader, writer)))
        task.add_done_callback(lambda _: writer.transport.abort())
        self._tasks.add(task)

    async def _serve(self, client: Stream) -> None:
        broker = Stream(*await asyncio.open_connection(self._broker.host, self._broker.port))
        try:
            with suppress(*CLOSED):
                await self._forward(client, broker)
        finally:
            broker.writer.transport.abort()


class Relay(Proxy):
    """A proxy that forwards one request at a time per connection, so it does not support acks=0."""

    def __init__(self, broker: RunningBroker) -> None:
        super().__init__(broker)
        self.versions: dict[ApiKey, int] = {}
        """The version of the latest request for each API."""
        self.responses_to_lose: Counter[ApiKey] = Counter()
        self.hangs_up: Callable[[ApiKey, int], bool] = lambda api, version: False
        """Decides whether to close the connection instead of forwarding a request."""
        self._held: set[ApiKey] = set()
        self._waiting: set[ApiKey] = set()
        self._changed = asyncio.Condition()

    def hide_feature(self, name: str) -> None:
        """Remove a feature from the broker's responses, to imitate an older broker."""
        self._replacements[name.encode()] = b"x" * len(name)

    def announce_api_versions(self, newest: int) -> None:
        """Lower the version of ApiVersions that the broker's responses announce."""
        theirs, ours = (struct.pack(">3h", ApiKey.API_VERSIONS, 0, each) for each in (5, newest))
        self._replacements[theirs] = ours

    def hold(self, *apis: ApiKey) -> None:
        """Hold back requests for these APIs until `release` is called."""
        self._held.update(apis)

    async def until_holding(self, api: ApiKey) -> None:
        async with self._changed:
            await self._changed.wait_for(lambda: api in self._waiting)

    async def release(self, *apis: ApiKey) -> None:
        """Forward the requests for these APIs, by default for all."""
        async with self._changed:
            self._held -= set(apis or self._held)
            self._changed.notify_all()

    async def _forward(self, client: Stream, broker: Stream) -> None:
        while True:
            request = await client.read_frame()
            key, version = struct.unpack_from(">hh", request, 4)
            api = ApiKey(key)
            self.versions[api] = version
            if self.hangs_up(api, version):
                return
            await self._until_released(api)
            broker.writer.write(request)
            response = await broker.read_frame()
            if self.responses_to_lose[api] > 0:
                self.responses_to_lose[api] -= 1
                return
            client.writer.write(self._for_client(api, response))

    async def _until_released(self, api: ApiKey) -> None:
        async with self._changed:
            self._waiting.add(api)
            self._changed.notify_all()
            await self._changed.wait_for(lambda: api not in self._held)
            self._waiting.discard(api)
