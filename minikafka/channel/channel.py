"""One connection to a broker: requests out in order, answers back in the same order.

`connector` opens one and learns which versions the broker speaks (KIP-511). Then many requests
may be in flight: a broker answers them one after the other, so an answer belongs to the oldest
request, and its correlation id must say so. When the oldest is not answered in time, nothing behind
it will be: the channel closes, and its owner connects again.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from struct import Struct
from typing import Final, TypeVar

from minikafka.channel.errors import (
    ChannelError,
    ConnectionLost,
    RequestTimedOut,
    UnsupportedApi,
)
from minikafka.channel.frame_receiver import FrameReceiver
from minikafka.protocol.apis import ApiKey, first_flexible, response_header_version, valid_versions
from minikafka.protocol.codec import decoder, encode_parts
from minikafka.protocol.errors import MalformedMessage, ProtocolError
from minikafka.protocol.headers import ResponseHeader
from minikafka.protocol.messages.api_versions import ApiVersionsResponse
from minikafka.protocol.types import Buffer, Message

R = TypeVar("R", bound=Message)

Deliver = Callable[[Buffer | None, int, ChannelError | None], None]
"""Called once per request: (frame, where the body begins, None), or (None, 0, what went wrong)."""

_request_head = Struct(">ihhi")
_HEAD_BEHIND_SIZE: Final = _request_head.size - 4
_correlation = Struct(">i").unpack_from
_client_id_length = Struct(">h")
_CORRELATION_IDS: Final = 1 << 31
_JOINED_BELOW_BYTES: Final = 4096  # copying is cheaper than handing over several pieces
_TIMER_SLACK_S: Final = 0.001  # loops fire timers up to a millisecond early


class _InFlightRequest:
    """A request that waits for its answer."""

    __slots__ = ("api_key", "correlation_id", "deadline", "deliver", "header_bytes", "sent_at")

    def __init__(
        self,
        api_key: int,
        correlation_id: int,
        header_bytes: int,
        sent_at: float,
        deadline: float,
        deliver: Deliver,
    ) -> None:
        self.api_key = api_key
        self.correlation_id = correlation_id
        self.header_bytes = header_bytes
        self.sent_at = sent_at
        self.deadline = deadline
        self.deliver = deliver


class Channel(FrameReceiver):
    """A connection; use `open_channel`. `closed` tells for what reason it is over, if it is."""

    _transport: asyncio.Transport

    def __init__(self, address: tuple[str, int], client_id: str | None) -> None:
        super().__init__()
        self.address = address
        self.closed: ChannelError | None = None
        self.on_close: Callable[[ChannelError], None] | None = None
        self._loop = asyncio.get_running_loop()
        self._in_flight: deque[_InFlightRequest] = deque()
        self._timer: asyncio.TimerHandle | None = None
        self._correlation_id = 0
        self._versions: dict[int, tuple[int, int]] = {}
        self.supported_features: dict[str, tuple[int, int]] = {}
        self.finalized_features: dict[str, int] = {}
        self._agreed: dict[tuple[int, int | None], int] = {}
        self._headers: dict[tuple[int, int], tuple[bytes, int]] = {}
        name = client_id.encode() if client_id is not None else b""
        length = len(name) if client_id is not None else -1
        self._client_id = _client_id_length.pack(length) + name

    # --- what the owner calls

    @property
    def in_flight(self) -> int:
        """Requests that wait for their answers."""
        return len(self._in_flight)

    def version_of(self, api_key: int, at_most: int | None = None) -> int:
        """The highest version that both sides speak. Raises UnsupportedApi."""
        version = self._agreed.get((api_key, at_most))
        if version is None:
            version = self._agreed[api_key, at_most] = _highest_common_version(
                self.address, api_key, self._versions.get(api_key), at_most
            )
        return version

    async def call(
        self, request: Message, response: type[R], timeout_s: float, *, at_most: int | None = None
    ) -> R:
        """The answer to a request, decoded. `at_most` bounds the version of the api used.

        Raises ChannelError; an answer that is none closes the channel (ConnectionLost).
        """
        version = self.version_of(request.api_key, at_most)
        return await self.call_version(request, response, version, timeout_s)

    async def call_version(
        self, request: Message, response: type[R], version: int, timeout_s: float
    ) -> R:
        """As `call`, in a given version that nobody has to have agreed to."""
        body, read = encode_parts(request, version), decoder(response, version)
        return await self.call_encoded(request.api_key, version, body, read, timeout_s)

    def call_encoded(
        self,
        api_key: int,
        version: int,
        body: Sequence[Buffer],
        read: Callable[[Buffer, int], tuple[R, int]],
        timeout_s: float,
    ) -> asyncio.Future[R]:
        """The answer to a request that is encoded already, decoded by `read`; raises as `call`."""
        future: asyncio.Future[R] = self._loop.create_future()

        def deliver(frame: Buffer | None, position: int, failure: ChannelError | None) -> None:
            if frame is not None:
                answer = read(frame, position)[0]  # also for a caller that has been cancelled
                if not future.done():
                    future.set_result(answer)
            elif not future.done():
                assert failure is not None
                future.set_exception(failure)

        self.submit(api_key, version, body, timeout_s, deliver)
        return future

    def submit(
        self,
        api_key: int,
        version: int,
        body: Sequence[Buffer],
        timeout_s: float,
        deliver: Deliver | None,
    ) -> None:
        """Send a request whose body is encoded already. `deliver` None: there is no answer to it.

        Raises the reason, and sends nothing, when the channel is closed.
        """
        if self.closed is not None:
            raise self.closed
        self._correlation_id = correlation_id = (self._correlation_id + 1) % _CORRELATION_IDS
        headers = self._headers.get((api_key, version))
        if headers is None:
            headers = self._headers[api_key, version] = _headers_for(
                self._client_id, api_key, version
            )
        tail, header_bytes = headers
        size = _HEAD_BEHIND_SIZE + len(tail) + sum(map(len, body))
        head = _request_head.pack(size, api_key, version, correlation_id)
        if deliver is not None:
            now = self._loop.time()
            deadline = now + timeout_s
            self._in_flight.append(
                _InFlightRequest(api_key, correlation_id, header_bytes, now, deadline, deliver)
            )
            if self._timer is None or self._timer.when() > deadline:
                self._set_timer(deadline)
        if self._transport.is_closing():
            return  # `connection_lost` is due and fails the request; asyncio warns of such writes
        if size < _JOINED_BELOW_BYTES:
            self._transport.write(b"".join((head, tail, *body)))
        else:
            self._transport.writelines([head + tail, *body])

    def close(self, reason: str = "closed by us") -> None:
        """End the connection; requests in flight fail with ConnectionLost. Takes no time."""
        self._end(ConnectionLost(f"{_host_port(self.address)}: {reason}"))

    # --- what the loop calls

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Called by the loop."""
        self._transport = transport  # type: ignore[assignment]  # a TCP transport is a Transport

    def connection_lost(self, exc: Exception | None) -> None:
        """Called by the loop, once, whoever closed the connection."""
        self._end(_lost(self.address, exc))

    def frame_received(self, frame: Buffer) -> None:
        """An answer: the oldest request's."""
        if self.closed is not None:
            return
        if not self._in_flight or len(frame) < 4:
            self.receiving_failed(MalformedMessage("an answer that nobody waits for"))
            return
        oldest = self._in_flight[0]
        if _correlation(frame)[0] != oldest.correlation_id:
            self.receiving_failed(MalformedMessage("an answer to another request"))
            return
        position = oldest.header_bytes
        self._in_flight.popleft()
        try:
            if position == 5 and (len(frame) == 4 or frame[4]):  # tagged fields (KIP-482)
                position = decoder(ResponseHeader, 1)(frame)[1]
            oldest.deliver(frame, position, None)
        except ProtocolError as error:
            lost = ConnectionLost(
                f"{_host_port(self.address)}: {ApiKey(oldest.api_key).name}: {error}"
            )
            oldest.deliver(None, 0, lost)
            self._end(lost)

    def receiving_failed(self, reason: MalformedMessage) -> None:
        """The peer speaks something else: nothing after this can be understood."""
        self._end(_lost(self.address, reason))

    # --- inside

    def adopt_versions(self, answer: ApiVersionsResponse) -> None:
        """Remember what the broker has told about its versions."""
        self._versions = {
            each.api_key: (each.min_version, each.max_version) for each in answer.api_keys
        }
        self.supported_features = {
            each.name: (each.min_version, each.max_version) for each in answer.supported_features
        }
        self.finalized_features = {
            each.name: each.max_version_level for each in answer.finalized_features
        }
        self._agreed.clear()

    def _set_timer(self, deadline: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = self._loop.call_at(deadline, self._fail_if_overdue)

    def _fail_if_overdue(self) -> None:
        """One timer for all requests: set to the earliest deadline known when it was set."""
        self._timer = None
        if not self._in_flight:
            return
        earliest = min(self._in_flight, key=lambda request: request.deadline)
        if earliest.deadline <= self._loop.time() + _TIMER_SLACK_S:
            name = ApiKey(earliest.api_key).name
            self._end(RequestTimedOut(f"{_host_port(self.address)}: no answer to {name} in time"))
        else:
            self._set_timer(earliest.deadline)

    def _end(self, reason: ChannelError) -> None:
        if self.closed is not None:
            return
        self.closed = reason
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._transport.abort()
        waiting, self._in_flight = self._in_flight, deque()
        for request in waiting:
            request.deliver(None, 0, reason)
        if self.on_close is not None:
            self.on_close(reason)


def _highest_common_version(
    address: tuple[str, int], api_key: int, theirs: tuple[int, int] | None, at_most: int | None
) -> int:
    first, last = valid_versions(api_key)
    if at_most is not None:
        last = min(last, at_most)
    broker, name = _host_port(address), ApiKey(api_key).name
    if theirs is None:
        raise UnsupportedApi(f"{broker} does not serve {name}")
    if min(last, theirs[1]) < max(first, theirs[0]):
        raise UnsupportedApi(
            f"{broker} speaks {name} in versions {theirs[0]} to {theirs[1]}, "
            f"we in {first} to {last}"
        )
    return min(last, theirs[1])


def _headers_for(client_id: bytes, api_key: int, version: int) -> tuple[bytes, int]:
    """(what follows the correlation id in requests, the bytes of the responses' header)."""
    tail = client_id
    if version >= first_flexible(api_key):
        tail += b"\x00"
    return tail, 5 if response_header_version(api_key, version) else 4


def _lost(address: tuple[str, int], cause: Exception | None) -> ConnectionLost:
    lost = ConnectionLost(f"{_host_port(address)}: {cause or 'closed by the broker'}")
    lost.__cause__ = cause
    return lost


def _host_port(address: tuple[str, int]) -> str:
    return f"{address[0]}:{address[1]}"
