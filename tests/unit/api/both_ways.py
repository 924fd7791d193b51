"""Two equal brokers: one serves single-partition requests from their bytes, one decodes them all.

Whatever both are asked they answer byte for byte alike.
"""

import time
from collections.abc import Callable
from typing import Any

from harness.peer import framed

from minikafka.api.dispatch import Dispatcher
from minikafka.api.produce.burst import ProduceBursts
from minikafka.network.pipe_sender import NEVER
from minikafka.protocol.apis import (
    ApiKey,
    response_class,
    response_header_version,
)
from minikafka.protocol.codec import decode
from minikafka.protocol.types import Message
from minikafka.runtime.disk import FileRegion

NOW_MS = int(time.time() * 1000)


def frame_of(request: Message, version: int, client_id: str, correlation_id: int = 0) -> memoryview:
    """The request as a dispatcher gets it."""
    frame = framed(request, version, correlation_id=correlation_id, client_id=client_id)
    return memoryview(bytearray(frame[4:]))


class Wire:
    """An exchange that keeps its answer as bytes; None until there is one."""

    class connection:
        listener = "PLAINTEXT"
        local = ("127.0.0.1", 9092)
        min_piped_bytes = NEVER

    def __init__(self, request: Message, version: int) -> None:
        self.kind = type(request).api_key, version
        self.data: bytes | None = None
        self.regions = 0
        self.closed = ""

    def answer(self, parts: Any) -> None:
        assert self.data is None
        self.data = b""
        for part in parts:
            if isinstance(part, FileRegion):
                self.regions += 1
                self.data += part.read(0, part.size)
                part.release()
            else:
                self.data += bytes(part)

    def no_answer(self) -> None:
        self.answer(())

    def close(self, reason: str) -> None:
        self.closed = reason

    def when_closed(self, callback: Any) -> None:
        """Nobody closes this one."""

    def let_produce_pass(self) -> None:
        """Nobody is behind this one."""

    @property
    def response(self) -> Any:
        key, version = self.kind
        assert self.data
        start = 4 + response_header_version(key, version)
        return decode(response_class(key), version, self.data, start)[0]


class Way:
    """One of the two; `decoded_count` says how many requests it has decoded."""

    def __init__(self, cluster: Any, *, decodes_all: bool) -> None:
        self.cluster = cluster
        self.dispatcher = Dispatcher(cluster.services)
        self.bursts = ProduceBursts(cluster.services.request_templates)
        self.decoded_count = 0
        for key in (ApiKey.PRODUCE, ApiKey.FETCH):
            api = self.dispatcher._load(key)
            api.handler = self._counted(api.handler)
            if decodes_all:
                api.shortcuts = []

    def _counted(self, handler: Callable[..., Any]) -> Callable[..., Any]:
        def handle(context: Any, request: Any) -> Any:
            self.decoded_count += 1
            return handler(context, request)

        return handle

    def send(self, request: Message, version: int, client_id: str, wire: type[Wire]) -> Wire:
        exchange = wire(request, version)
        self.dispatcher.serve(exchange, frame_of(request, version, client_id))  # type: ignore[arg-type]
        return exchange


class BothWays:
    """The two brokers, to which everything happens alike."""

    def __init__(self, first: Any, second: Any) -> None:
        self.single = Way(first, decodes_all=False)
        self.general = Way(second, decodes_all=True)

    def do(self, action: Callable[[Any], Any]) -> Any:
        """Have something happen in both clusters; what it returned in the second."""
        action(self.single.cluster)
        return action(self.general.cluster)

    def send(
        self, request: Message, version: int, client_id: str = "x", wire: type[Wire] = Wire
    ) -> tuple[Wire, Wire]:
        """Send a request to both; their answers may still be under way."""
        sent = [way.send(request, version, client_id, wire) for way in (self.single, self.general)]
        return sent[0], sent[1]

    def ask(self, request: Message, version: int, client_id: str = "x") -> Any:
        """The response that both give at once."""
        return answered_alike(self.send(request, version, client_id))


def answered_alike(wires: tuple[Wire, Wire]) -> Any:
    """The response that both have given."""
    single, general = wires
    assert single.data == general.data
    assert single.closed == general.closed
    return general.response if general.data else None
