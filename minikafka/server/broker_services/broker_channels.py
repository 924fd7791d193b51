"""Requests of this broker to others, and to itself: the coordinators' way to leaders and back.

What is for this broker itself goes to the handler, without a connection and in the same turn of the
loop. To every other broker there is one connection, opened with the first request and closed when
that broker registers anew or is fenced: a machine that has lost its power closes none.

`BatchedRequests` sends what many transactions or queues want of one broker in one request.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from minikafka.channel.connector import Connector
from minikafka.channel.errors import ChannelError, ConnectFailed, UnsupportedApi
from minikafka.protocol.apis import response_class
from minikafka.protocol.errors import UnsupportedVersion
from minikafka.protocol.types import Message

if TYPE_CHECKING:
    from minikafka.channel.channel import Channel
    from minikafka.runtime.tasks import Scope
    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.security.channel_builder import ChannelBuilder
    from minikafka.server.settings.broker import BrokerSettings

T = TypeVar("T")

OnResponse = Callable[[Any], None]
"""Gets the response message, or the ChannelError that came instead."""
ServeOwn = Callable[[Message, OnResponse], None]
"""Has this broker's own handler answer a request."""


class BrokerChannels:
    """Owns the connections, by broker id.

    The broker's dispatcher sets `serve_own`, before any coordinator is loaded.
    """

    serve_own: ServeOwn

    def __init__(
        self,
        settings: BrokerSettings,
        image: MetadataImage,
        builder: ChannelBuilder,
        scope: Scope,
    ) -> None:
        self._settings = settings
        self._image = image
        self._builder = builder
        self._scope = scope
        self._connections: dict[int, _Connection] = {}

    def is_own(self, broker_id: int) -> bool:
        """Whether this is the broker itself."""
        return broker_id == self._settings.node_id

    def send(self, broker_id: int, request: Message, on_response: OnResponse) -> None:
        """Have `on_response` called exactly once, perhaps before this returns."""
        if self.is_own(broker_id):
            self.serve_own(request, on_response)
            return
        connection = self._connections.get(broker_id)
        if connection is None:
            connection = _Connection(broker_id, self._settings, self._image, self._builder)
            self._connections[broker_id] = connection
        name = f"ask broker {broker_id}"
        self._scope.spawn(_deliver(connection.call(request), on_response), name)

    def publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        """Close what leads to a process that is gone."""
        for connection in self._connections.values() if delta.changed_brokers else ():
            connection.close_if_gone()

    def close(self) -> None:
        """Close all connections; what is in flight fails."""
        for connection in self._connections.values():
            connection.close("this broker stops")


async def _deliver(answer: Awaitable[Message], on_response: OnResponse) -> None:
    response: Any
    try:
        response = await answer
    except ChannelError as error:
        response = error
    except UnsupportedVersion as error:  # an older broker, whose version lacks what we ask for
        response = UnsupportedApi(str(error))
    on_response(response)


class BatchedRequests(Generic[T]):
    """What waits for each broker: while it has one request, the others become the next.

    Responses name what they are about by a key; so two items with the same `key_of` go in two
    requests, and so do two whose `kind_of` differs. `on_response` gets the broker's id, the items
    and the response, or a ChannelError.
    """

    def __init__(
        self,
        channels: BrokerChannels,
        key_of: Callable[[T], object],
        request_of: Callable[[list[T]], Message],
        on_response: Callable[[int, list[T], Any], None],
        kind_of: Callable[[T], object] = lambda item: None,
    ) -> None:
        self._channels = channels
        self._kind_of = kind_of
        self._key_of = key_of
        self._request_of = request_of
        self._on_response = on_response
        self._waiting: dict[int, list[T]] = {}
        self._busy: dict[int, None] = {}

    def add(self, broker_id: int, item: T) -> None:
        """Send `item` with the next request to this broker."""
        self._waiting.setdefault(broker_id, []).append(item)
        self._send_waiting(broker_id)

    def _send_waiting(self, broker_id: int) -> None:
        waiting = self._waiting.get(broker_id)
        if not waiting or broker_id in self._busy:
            return
        sent: dict[object, T] = {}
        kind = self._kind_of(waiting[0])
        self._waiting[broker_id] = [
            each
            for each in waiting
            if self._kind_of(each) != kind or sent.setdefault(self._key_of(each), each) is not each
        ]
        items = list(sent.values())
        if not self._channels.is_own(broker_id):  # which may take any number at a time
            self._busy[broker_id] = None

        def received(response: Any) -> None:
            self._busy.pop(broker_id, None)
            self._on_response(broker_id, items, response)
            self._send_waiting(broker_id)

        self._channels.send(broker_id, self._request_of(items), received)


class _Connection:
    """The connection to one broker; requests share it."""

    def __init__(
        self,
        broker_id: int,
        settings: BrokerSettings,
        image: MetadataImage,
        builder: ChannelBuilder,
    ) -> None:
        self._broker_id = broker_id
        self._settings = settings
        self._image = image
        self._broker_epoch = -1
        self._connecting = asyncio.Lock()
        self._connector = Connector(builder.open)
        self._channel: Channel | None = None

    async def call(self, request: Message) -> Message:
        """The answer; raises ChannelError."""
        timeout_s = self._settings.request_timeout_ms / 1000
        channel = await self._connected(timeout_s)
        return await channel.call(request, response_class(request.api_key), timeout_s)

    async def _connected(self, timeout_s: float) -> Channel:
        async with self._connecting:
            channel = self._channel
            if channel is not None and channel.closed is None:
                return channel
            broker = self._image.brokers.get(self._broker_id)
            listener = self._settings.inter_broker_listener_name
            endpoint = None if broker is None or broker.fenced else broker.endpoint(listener)
            if broker is None or endpoint is None:
                raise ConnectFailed(f"broker {self._broker_id} has no address")
            self._broker_epoch = broker.epoch
            self._channel = await self._connector.open(
                endpoint.host,
                endpoint.port,
                client_id=f"broker-{self._settings.node_id}",
                timeout_s=timeout_s,
            )
            return self._channel

    def close_if_gone(self) -> None:
        broker = self._image.brokers.get(self._broker_id)
        if broker is None or broker.fenced or broker.epoch != self._broker_epoch:
            self.close(f"broker {self._broker_id} is gone")

    def close(self, reason: str) -> None:
        self._connector.cancel(reason)
        if self._channel is not None:
            self._channel.close(reason)
