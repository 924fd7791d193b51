"""Detects dead brokers by their closed connections, long before their sessions expire (ADR 10).

Every controller, standby too, keeps a connection to each registered broker. When it breaks, it
reconnects at once. If the listener then refuses two connections, 100 ms apart, and this controller
had reached it before in the same incarnation, the process has ended: the kernel of that machine
says so. The active controller fences such a broker without waiting for its session. That is always
safe; a broker behind a broken network does not refuse connections, and keeps its session.

A standby remembers dead brokers, so that it can fence them when it is elected. A broker that can be
reached again in the same incarnation was not dead, and is forgotten.

A broker accepts no connections before it is unfenced. So every change of it in the metadata is a
reason to reconnect at once: until it has been reached, only its session can show that it has ended.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from typing import TYPE_CHECKING

from minikafka.channel.errors import is_refusal

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.runtime.tasks import Scope
    from minikafka.server.metadata.broker_image import BrokerImage, Endpoint
    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.metadata.image import MetadataImage

_LOG = logging.getLogger("minikafka.controller")

REFUSED_AGAIN_S = 0.1
"""Between the two refusals: a living process may reopen its listener."""
_REFUSALS_OF_DEAD = 2
FIRST_RETRY_S = 0.01
LAST_RETRY_S = 1.0
"""Attempts to connect are ever further apart, up to this, until `retry_now`."""
CONNECT_TIMEOUT_S = 5.0


class _IdleConnection(asyncio.Protocol):
    """A connection without requests; `closed` is done when it has ended."""

    def __init__(self) -> None:
        self.closed = asyncio.get_running_loop().create_future()

    def connection_lost(self, exc: Exception | None) -> None:
        """Called by the loop."""
        if not self.closed.done():
            self.closed.set_result(None)


class BrokerLiveness:
    """Watches the brokers of the image on the listener that they use among themselves.

    `on_dead` is called when an incarnation has ended; `dead_brokers` keeps those that the metadata
    still shows as registered: broker id to broker epoch.
    """

    def __init__(
        self,
        *,
        node_id: int,
        listener_name: str,
        scope: Scope,
        on_dead: Callable[[int, int], None],
    ) -> None:
        self._node_id = node_id
        self._listener_name = listener_name
        self._scope = scope
        self._on_dead = on_dead
        self._watches: dict[int, tuple[_Watch, asyncio.Task[None]]] = {}
        self.dead_brokers: dict[int, int] = {}

    def begin(self, image: MetadataImage) -> None:
        """Watch who is registered in the metadata that this node starts with."""
        for broker_id, broker in sorted(image.brokers.items()):
            self._follow(broker_id, broker)

    def publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        """Follow one committed change of the metadata."""
        for broker_id in sorted(delta.changed_brokers):
            self._follow(broker_id, image.brokers.get(broker_id))

    def _follow(self, broker_id: int, broker: BrokerImage | None) -> None:
        endpoint = None if broker is None else broker.endpoint(self._listener_name)
        if broker_id in self._watches:
            watch, task = self._watches[broker_id]
            if broker is not None and (broker.epoch, endpoint) == (watch.epoch, watch.endpoint):
                watch.retry_now()
                return
            task.cancel()
            del self._watches[broker_id]
            self.dead_brokers.pop(broker_id, None)
        if broker is None or endpoint is None or broker_id == self._node_id:
            return
        watch = _Watch(broker_id, broker.epoch, endpoint, self._reached, self._refused)
        task = self._scope.spawn(watch.run(), f"watch broker {broker_id}")
        self._watches[broker_id] = watch, task

    def _reached(self, watch: _Watch) -> None:
        if self.dead_brokers.pop(watch.broker_id, None) is not None:
            _LOG.info("broker %d (epoch %d) is back", watch.broker_id, watch.epoch)

    def _refused(self, watch: _Watch) -> None:
        _LOG.info(
            "broker %d (epoch %d) is dead: its listener refuses", watch.broker_id, watch.epoch
        )
        self.dead_brokers[watch.broker_id] = watch.epoch
        self._on_dead(watch.broker_id, watch.epoch)


class _Watch:
    """One incarnation. Tells each time that it is `reached`, and when it has then `refused`."""

    def __init__(
        self,
        broker_id: int,
        epoch: int,
        endpoint: Endpoint,
        reached: Callable[[_Watch], None],
        refused: Callable[[_Watch], None],
    ) -> None:
        self.broker_id = broker_id
        self.epoch = epoch
        self.endpoint = endpoint
        self._reached = reached
        self._refused = refused
        self._retry = asyncio.Event()
        self._retry_s = FIRST_RETRY_S
        self._was_reached = False
        self._refusals = 0

    def retry_now(self) -> None:
        """The broker may be reachable now: do not wait for the next attempt."""
        self._retry_s = FIRST_RETRY_S
        self._retry.set()

    async def run(self) -> None:
        """Keep the connection, until the task is cancelled for another incarnation."""
        while True:
            try:
                transport, contact = await self._connect()
            except OSError as error:  # a TimeoutError is one
                await self._not_reached(is_refused=is_refusal(error))
                continue
            try:
                await self._until_closed(contact)
            finally:
                transport.abort()

    async def _connect(self) -> tuple[asyncio.Transport, _IdleConnection]:
        loop = asyncio.get_running_loop()
        host, port = self.endpoint.host, self.endpoint.port
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            return await loop.create_connection(_IdleConnection, host, port)

    async def _not_reached(self, *, is_refused: bool) -> None:
        self._refusals = self._refusals + 1 if self._was_reached and is_refused else 0
        if self._refusals == 1:
            await asyncio.sleep(REFUSED_AGAIN_S)
            return
        if self._refusals == _REFUSALS_OF_DEAD:
            self._refused(self)
        await self._pause()

    async def _until_closed(self, contact: _IdleConnection) -> None:
        """Wait for the end of the connection, which the broker may also close as idle."""
        loop = asyncio.get_running_loop()
        reached_at = loop.time()
        if not self._was_reached:
            self._retry_s = FIRST_RETRY_S
        self._was_reached, self._refusals = True, 0
        self._reached(self)
        await contact.closed
        if loop.time() - reached_at < LAST_RETRY_S:
            await self._pause()  # not in a loop, if the broker closes every connection
        else:
            self._retry_s = FIRST_RETRY_S

    async def _pause(self) -> None:
        """Wait until the next attempt is due, or `retry_now`."""
        with suppress(TimeoutError):
            async with asyncio.timeout(self._retry_s):
                await self._retry.wait()
        self._retry.clear()
        self._retry_s = min(2 * self._retry_s, LAST_RETRY_S)
