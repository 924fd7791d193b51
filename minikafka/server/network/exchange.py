"""Requests in progress, and their answers in the order of the requests.

An `Exchange` is one request and its answer: a place in the `ResponseQueue` of its connection.
"""

import logging
from collections.abc import Callable, Sequence
from typing import Final

from minikafka.protocol.errors import ProtocolError
from minikafka.server.network.client_connection import ClientConnection
from minikafka.server.network.mute_state import CLOSED, MuteState
from minikafka.server.network.region_sender import Part, release_regions
from minikafka.server.network.response_sender import ResponseSender

logger = logging.getLogger("minikafka.network.exchange")

# The states of an exchange, in the order it passes them.
WAITING: Final = 0  # being served, or waiting for something
PASSABLE: Final = 1  # a Produce that has appended and waits only for replication
READY: Final = 2  # answered, waits for the answers of earlier requests
DONE: Final = 3  # answered and handed to the transport, or the connection is gone

Serve = Callable[["Exchange", memoryview], None]
"""What `Server` hands each request to."""


def is_produce(frame: memoryview) -> bool:
    """Whether the request's API key is that of Produce."""
    return len(frame) >= 2 and frame[0] == 0 == frame[1]


class ResponseQueue(list["Exchange"]):
    """The exchanges of a connection that are not answered, or wait for the answers of earlier ones,
    in the order of the requests.

    An exchange that is answered while it is served, with nothing before it, never gets here.
    """

    __slots__ = ("connection", "mute_state", "sender")

    def __init__(
        self, connection: ClientConnection, mute_state: MuteState, sender: ResponseSender
    ) -> None:
        super().__init__()
        self.connection = connection
        self.mute_state = mute_state
        self.sender = sender

    def serve(self, serve: Serve, frame: memoryview) -> None:
        """Have the connection's next request served."""
        exchange = Exchange(self)
        if is_queued := bool(self):
            self.append(exchange)
        try:
            serve(exchange, frame)
        except Exception as error:  # noqa: BLE001  # supervision: a connection owns its requests
            self.fail(error)
        if exchange.state < READY and not is_queued:
            self.append(exchange)

    def fail(self, error: Exception) -> None:
        """A frame was refused or its service failed: the connection goes, and nothing else does."""
        if isinstance(error, ProtocolError):
            self.connection.close(str(error))
        else:
            logger.error("%s:%d: a request failed", *self.connection.peer, exc_info=error)
            self.connection.close("a request failed")

    def send_ready(self) -> None:
        """The first is answered: send it, and those behind it that are, too."""
        sender = self.sender
        mute_state = self.mute_state
        corked = sender.collected is not None
        if not corked:
            sender.collected = []
        count = 0
        for exchange in self:
            if exchange.state != READY:
                break
            count += 1
            if mute_state.reasons & CLOSED:
                exchange.lose()
            else:
                sender.send(exchange.take_parts())
        del self[:count]
        if not corked:
            sender.uncork()
        if mute_state.frame_waits or mute_state.reasons:
            self.connection.serve_waiting()

    def lose_all(self) -> None:
        """The connection is gone: nobody waits for anything any more."""
        lost = self.copy()
        self.clear()
        for exchange in lost:
            exchange.lose()


class Exchange:
    """A request in progress. Complete it exactly once: by `answer`, by `no_answer`, or by closing
    the connection.

    After the connection has closed, `closed` is true, the callback given to `when_closed` has been
    or will be called, and `answer` and `no_answer` do nothing (regions are released).
    """

    __slots__ = ("_on_closed", "_parts", "_queue", "state")

    # Unset until READY: most exchanges never need it, and this is the hot path.
    _parts: Sequence[Part]

    def __init__(self, queue: ResponseQueue) -> None:
        self._queue = queue
        self.state = WAITING
        self._on_closed: Callable[[], None] | None = None

    @property
    def connection(self) -> ClientConnection:
        """The connection on which the request has come."""
        return self._queue.connection

    @property
    def closed(self) -> bool:
        """Whether the connection is closed or closing: nobody will read the answer."""
        return self._queue.mute_state.reasons & CLOSED != 0

    def answer(self, parts: Sequence[Part]) -> None:
        """Complete with the bytes of `parts`, one after the other, without the size prefix.

        Takes over one release of every region. The parts must not alias the request's frame and
        must not change afterwards: an answer may have to wait for earlier ones.
        """
        queue = self._queue
        self._on_closed = None  # it may hold the exchange itself: no cycles on the hot path
        if queue.mute_state.reasons and self.closed:
            self.state = DONE
            release_regions(parts)
            return
        assert self.state < READY, "an exchange is answered once"
        if queue:
            self.state = READY
            self._parts = parts
            if queue[0] is self:
                queue.send_ready()
        else:
            # Answered while it is being served, with nothing before it: straight to the transport.
            self.state = DONE
            queue.sender.send(parts)

    def no_answer(self) -> None:
        """Complete without a word (Produce with acks=0)."""
        self.answer(())

    def let_produce_pass(self) -> None:
        """Allow later Produce requests of this connection to be served before this one is answered.

        Called when a Produce has appended and only waits for replication. Every other request goes
        on waiting until all earlier ones are answered.
        """
        if self.state == WAITING:
            self.state = PASSABLE
            queue = self._queue
            if queue.mute_state.frame_waits:
                queue.connection.serve_waiting()

    def when_closed(self, callback: Callable[[], None]) -> None:
        """Have `callback` called once if the connection is lost before the answer.

        One callback per exchange, forgotten when it is answered. If the connection is closed
        already, the callback is called at once.
        """
        if self.closed:
            callback()
        else:
            self._on_closed = callback

    def close(self, reason: str) -> None:
        """Close the connection instead of answering; see `ClientConnection.close`."""
        self._queue.connection.close(reason)

    def take_parts(self) -> Sequence[Part]:
        """The answer of a READY exchange, which thereby is DONE."""
        self.state = DONE
        return self._parts

    def lose(self) -> None:
        """The connection is gone: release what waited, tell who waits."""
        state, self.state = self.state, DONE
        if state == READY:
            release_regions(self._parts)
        elif state != DONE and self._on_closed is not None:
            self._on_closed()
