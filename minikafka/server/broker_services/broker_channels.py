"""Sends the requests that coordinators and partition leaders exchange between brokers.

A request to this broker itself is passed directly to its handler, in the same event loop iteration.
For each other broker there is one connection, which the first request opens. The connection is
closed when that broker registers again or is fenced, because a machine that loses power does not
close its connections. Produce requests, which carry dead letters, have a second connection.

`BatchedRequests` combines the work of many transactions or share partitions into one request per
broker.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from itertools import chain
from typing import TYPE_CHECKING

from minikafka.channel.connector import Connector
from minikafka.channel.errors import ChannelError, ConnectFailed, ConnectionLost, UnsupportedApi
from minikafka.channel.identity import BROKER_CLIENT, ExpectedNode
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

logger = logging.getLogger("minikafka.api")

MAX_ELEMENTS_PER_REQUEST = 50_000
"""The size at which a batch ends. It is far below the limit of the receiving broker."""


OnResponse = Callable[[Message | ChannelError], None]
"""A callback that receives the response, or a `ChannelError` if the request failed."""
ServeOwn = Callable[[Message, OnResponse], None]
"""A function that handles a request from this broker to itself, without using the network."""


class BrokerChannels:
    """The connections from this broker to the other brokers.

    Requests to this broker itself go to the function `serve_own`, which the request dispatcher sets
    before any coordinator is loaded.
    """

    serve_own: ServeOwn

    def __init__(
        self,
        cluster_id: str,
        settings: BrokerSettings,
        image: MetadataImage,
        builder: ChannelBuilder,
        scope: Scope,
    ) -> None:
        self._cluster_id = cluster_id
        self._settings = settings
        self._image = image
        self._builder = builder
        self._scope = scope
        self._connections: dict[tuple[int, bool], _Connection] = {}

    def is_own(self, broker_id: int) -> bool:
        return broker_id == self._settings.node_id

    def send(self, broker_id: int, request: Message, on_response: OnResponse) -> None:
        """Send a request to a broker, and pass the response or a `ChannelError` to `on_response`.

        The callback is called once, possibly before this method returns. If it raises an exception
        for another broker's response, it is called again with a `ChannelError`.
        """
        if self.is_own(broker_id):
            self.serve_own(request, on_response)
            return
        connection = self._connection(broker_id, for_produce=False)
        name = f"send a request to broker {broker_id}"
        self._scope.spawn(_deliver(connection.call(request), on_response), name)

    async def produce(self, broker_id: int, request: Message) -> Message:
        """Send a Produce request to a broker over the network, even if the target is this broker.

        Produce requests use a separate connection, so that a slow topic or a client quota cannot
        delay transaction markers and share state requests. Raises `ChannelError` if the request
        fails.
        """
        return await self._connection(broker_id, for_produce=True).call(request)

    def _connection(self, broker_id: int, *, for_produce: bool) -> _Connection:
        key = broker_id, for_produce
        if key not in self._connections:
            self._connections[key] = _Connection(
                ExpectedNode(self._cluster_id, broker_id),
                self._settings,
                self._image,
                self._builder,
            )
        return self._connections[key]

    def publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        """Close the connections to brokers that were fenced, removed or restarted."""
        for connection in self._connections.values() if delta.changed_brokers else ():
            connection.close_if_gone()

    def close(self) -> None:
        """Close all connections to other brokers and fail the requests in flight."""
        for connection in self._connections.values():
            connection.close("this broker is shutting down")


async def _deliver(answer: Awaitable[Message], on_response: OnResponse) -> None:
    response: Message | ChannelError
    try:
        response = await answer
    except ChannelError as error:
        response = error.with_traceback(None)  # It would form a cycle with this frame.
    except UnsupportedVersion as error:  # The other broker is too old for this request.
        response = UnsupportedApi(str(error))
    except Exception as error:  # noqa: BLE001  # The caller retries it like any lost request.
        response = _failed_request(error)
    try:
        on_response(response)
    except Exception as error:  # noqa: BLE001  # The caller may still be waiting.
        on_response(_failed_request(error))


def _failed_request(error: Exception) -> ChannelError:
    logger.error("a request to another broker failed", exc_info=error)
    return ConnectionLost(repr(error))


class BatchedRequests[T]:
    """Combines work items, such as transaction markers, into requests to other brokers.

    At most one request is in flight per remote broker. Items that arrive in the meantime are sent
    in the next request. Two items go into separate requests if `kind_of` returns different values
    for them. They also do if `key_of` returns the same key, because responses identify items by
    key. `on_response` receives the broker id, the items, and the response or a `ChannelError`.
    `size_of` returns the number of elements, such as partitions, that an item adds to a request.
    If `on_response` raises an exception, `on_failure` receives the same items.
    """

    def __init__(
        self,
        channels: BrokerChannels,
        key_of: Callable[[T], object],
        request_of: Callable[[list[T]], Message],
        on_response: Callable[[int, list[T], Message | ChannelError], None],
        kind_of: Callable[[T], object] = lambda item: None,
        size_of: Callable[[T], int] = lambda item: 1,
        on_failure: Callable[[list[T]], None] = lambda items: None,
    ) -> None:
        self._on_failure = on_failure
        self._channels = channels
        self._kind_of = kind_of
        self._size_of = size_of
        self._key_of = key_of
        self._request_of = request_of
        self._on_response = on_response
        self._waiting: dict[int, list[T]] = {}
        self._busy: dict[int, None] = {}
        self._in_flight: dict[int, list[T]] = {}  # The key is the `id` of a request's items.

    def add(self, broker_id: int, item: T) -> None:
        self._waiting.setdefault(broker_id, []).append(item)
        self._send_waiting(broker_id)

    def resume(self) -> list[T]:
        """Send what an exception has left waiting, and return the items without a response."""
        for broker_id in list(self._waiting):
            self._send_waiting(broker_id)
        return list(chain(*self._waiting.values(), *self._in_flight.values()))

    def _send_waiting(self, broker_id: int) -> None:
        waiting = self._waiting.get(broker_id)
        if not waiting or broker_id in self._busy:
            return
        sent: dict[object, T] = {}
        kind, size = self._kind_of(waiting[0]), 0
        later = []
        for each in waiting:
            fits = size < MAX_ELEMENTS_PER_REQUEST and self._kind_of(each) == kind
            if fits and sent.setdefault(self._key_of(each), each) is each:
                size += self._size_of(each)
            else:
                later.append(each)
        items, self._waiting[broker_id] = list(sent.values()), later
        if not self._channels.is_own(broker_id):  # Local requests are not limited.
            self._busy[broker_id] = None

        self._in_flight[id(items)] = items

        def received(response: Message | ChannelError) -> None:
            if self._in_flight.pop(id(items), None) is not None:
                self._busy.pop(broker_id, None)
                try:
                    self._on_response(broker_id, items, response)
                except Exception:  # The waiting items must still be sent.
                    logger.exception("handling the response of broker %d failed", broker_id)
                    self._on_failure(items)
            self._send_waiting(broker_id)

        try:
            self._channels.send(broker_id, self._request_of(items), received)
        except Exception as error:  # The caller retries it like any lost request.
            if id(items) not in self._in_flight:
                raise
            received(_failed_request(error))


class _Connection:
    """A connection to one broker, opened on demand and shared by all requests to that broker."""

    def __init__(
        self,
        broker: ExpectedNode,
        settings: BrokerSettings,
        image: MetadataImage,
        builder: ChannelBuilder,
    ) -> None:
        self._expected = broker
        self._broker_id = broker.node_id
        self._settings = settings
        self._image = image
        self._broker_epoch = -1
        self._connecting = asyncio.Lock()
        self._connector = Connector(builder.open)
        self._channel: Channel | None = None

    async def call(self, request: Message) -> Message:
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
                raise ConnectFailed(
                    f"broker {self._broker_id} is offline or has no listener {listener}"
                )
            self._broker_epoch = broker.epoch
            self._channel = await self._connector.open(
                endpoint.host,
                endpoint.port,
                client_id=BROKER_CLIENT.format(self._settings.node_id),
                timeout_s=timeout_s,
                expected=self._expected,
            )
            # A marker that arrived after its retry could end the producer's next transaction,
            # because version 1 of the transaction protocol gives both the same epoch.
            self._channel.discard_on_close()
            return self._channel

    def close_if_gone(self) -> None:
        broker = self._image.brokers.get(self._broker_id)
        if broker is None or broker.fenced or broker.epoch != self._broker_epoch:
            self.close(f"broker {self._broker_id} was fenced, removed or restarted")

    def close(self, reason: str) -> None:
        self._connector.cancel(reason)
        if self._channel is not None:
            self._channel.close(reason)
