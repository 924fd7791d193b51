"""Manages a client's connections to the brokers, by node id.

After a failed attempt, the client waits before it connects to the same broker again. The wait
doubles from `reconnect_backoff_ms` up to `reconnect_backoff_max_ms`. A request that any broker can
serve falls back to the bootstrap addresses, so the client finds a cluster again even if all its
brokers have moved (KIP-899). A connection to a broker's advertised address checks that it has
reached that broker (KIP-1242), while a bootstrap address may lead to any node.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from random import Random
from typing import Final

from minikafka.channel.backoff import Backoff
from minikafka.channel.identity import ExpectedNode
from minikafka_client.cluster.client_channel import ClientChannel
from minikafka_client.cluster.dialer import Dialer
from minikafka_client.cluster.lifetime import Lifetime
from minikafka_client.cluster.metadata import Metadata, Node
from minikafka_client.cluster.reachability import Address, Reachability
from minikafka_client.config import ClientConfig
from minikafka_client.errors import AuthenticationError, ClientError, NotConnected
from minikafka_client.observability.metrics import Metrics

COORDINATOR: Final = -1_000
"""The base of the keys of coordinator connections. The key `COORDINATOR - node_id` selects a second
connection to broker `node_id`, which is used for requests to a coordinator.
"""
_ANY: Final = -1
"""The key under which the client stores its connection to an arbitrary broker. That connection can
be opened before any metadata is known.
"""
_HEAD_START_S: Final = 0.5
"""How long the client waits for a connection to one address before it also tries the next
address.
"""
_SLOW_CONNECT_S: Final = 0.5
"""How often the client looks for another way while a connection attempt or its lookup hangs."""


class Connections:
    """A client's open broker connections and its connection attempts in progress.

    The callback `on_lost` is called when a connection closes or is slow to open, and
    `on_unreachable` when a broker cannot be reached.
    """

    on_lost: Callable[[], None]
    on_unreachable: Callable[[], None]

    def __init__(
        self,
        config: ClientConfig,
        metadata: Metadata,
        lifetime: Lifetime,
        metrics: Metrics,
        random: Random,
    ) -> None:
        self.reachability = Reachability()
        self._config = config
        self._metadata = metadata
        self._nodes = metadata.nodes
        self._lifetime = lifetime
        self._random = random
        self._dialer = Dialer(config, lifetime, self.reachability, metrics)
        self._bootstrap = list(config.bootstrap)
        self._channels: dict[int, ClientChannel] = {}
        self._listed: set[Address] = set()
        self._prefers_listed = False
        self._opening: dict[int, asyncio.Task[ClientChannel]] = {}
        self._backoffs: dict[int, tuple[Backoff, float]] = {}
        self._loop = asyncio.get_running_loop()
        metrics.gauge(
            "connection-count",
            lambda: sum(each.closed is None for each in [*self._channels.values()]),
        )

    def connected(self, node_id: int) -> ClientChannel | None:
        channel = self._channels.get(node_id)
        return channel if channel is not None and channel.closed is None else None

    async def channel(self, node_id: int | None) -> ClientChannel:
        """Return an open connection to broker `node_id`, or to any broker if `node_id` is None.

        Raise NotConnected or AuthenticationError if a new connection is needed and cannot be
        opened.
        """
        if node_id is None:
            return self._least_loaded() or await self._lifetime.shared_result(self._open_soon(_ANY))
        return self.connected(node_id) or await self._lifetime.shared_result(
            self._open_soon(node_id)
        )

    def _open_soon(self, node_id: int) -> asyncio.Task[ClientChannel]:
        """Start connecting to a broker in a background task, and return that task.

        If a connection attempt to the broker is already in progress, return its task instead.
        Otherwise, raise Closed if the client is closed.
        """
        task = self._opening.get(node_id)
        if task is None or task.done():
            opening = self._open_any() if node_id == _ANY else self._open(node_id)
            task = self._opening[node_id] = self._lifetime.spawn(opening, f"connect to {node_id}")
        return task

    @property
    def is_waiting(self) -> bool:
        """Whether a request is in flight that only one particular broker can answer."""
        return not all(each.awaits_only_lookups for each in self._channels.values())

    def last_throttled_at(self) -> float:
        """Return the latest event loop time, up to now, at which a quota paused a connection."""
        is_paused = any(each.throttle.until for each in self._channels.values())
        return self._loop.time() if is_paused else self._dialer.traffic.throttle_ended_at

    def throttles(self) -> list[str]:
        """Return a message for each broker that is currently throttling this client."""
        now = self._loop.time()
        return [
            f"{each.address[0]}:{each.address[1]} throttles this client for another "
            f"{each.throttle.until - now:.1f} s because of a quota"
            for each in self._channels.values()
            if each.throttle.until > now
        ]

    def drop_outdated(self) -> None:
        """Close the connections to brokers that have left the cluster or changed their address."""
        for key, channel in list(self._channels.items()):
            node = self._nodes.get(_node_id(key))
            has_moved = node is None or (node.host, node.port) != channel.address
            identity = channel.identity
            was_replaced = identity and identity.expected.cluster_id != self._metadata.cluster_id
            if key != _ANY and (has_moved or was_replaced):
                del self._channels[key]
                channel.close("the broker has left the cluster or changed its address")
        earlier, self._listed = self._listed, {(n.host, n.port) for n in self._nodes.values()}
        if earlier - self._listed:
            # Any bootstrap address may lead to the broker that has left, whose metadata is stale.
            self._prefers_listed = True
            spare = self.connected(_ANY)
            if spare and spare.address not in self._listed and spare.awaits_only_lookups:
                spare.close("the broker may have left the cluster")

    def rebootstrap(self) -> None:
        """Close all broker connections, and move the first bootstrap address to the end of the
        list.
        """
        self._bootstrap.append(self._bootstrap.pop(0))
        self._prefers_listed = False
        self._close_channels()

    def close(self) -> None:
        self.reachability.close()
        self._close_channels()

    def _close_channels(self) -> None:
        for channel in list(self._channels.values()):
            channel.close()

    def _by_load(self) -> list[ClientChannel]:
        usable = [
            channel
            for node_id in (*self._nodes, _ANY)
            if (channel := self.connected(node_id)) is not None
            and not self.reachability.is_down(channel.address)
        ]
        return sorted(usable, key=lambda channel: (channel.throttle.until, channel.in_flight))

    def _least_loaded(self) -> ClientChannel | None:
        """Return a connection for a request that any broker can serve, or None if none is suitable.

        An idle, unthrottled connection is preferred. The second choice is the extra connection that
        the client opens for such requests. A broker responds in order, so the request should not
        queue behind a Fetch or Produce request.
        """
        usable = self._by_load()
        if usable and not (usable[0].in_flight or usable[0].throttle.until):
            return usable[0]
        spare = self.connected(_ANY)
        return spare if spare in usable else None

    async def _open(self, key: int) -> ClientChannel:
        config = self._config
        first = Backoff(self._random, config.reconnect_backoff_ms, config.reconnect_backoff_max_ms)
        backoff, not_before = self._backoffs.get(key, (first, 0.0))
        if not_before > self._loop.time():
            await asyncio.sleep(not_before - self._loop.time())
        try:
            node = self._nodes.get(_node_id(key))
            if node is None:
                raise NotConnected(f"broker {_node_id(key)} is not in the cluster's metadata")
            channel = await self._dial_unless_moved(node)
        except ClientError:
            self._backoffs[key] = (backoff, self._loop.time() + backoff.next_delay_s())
            self.on_unreachable()
            raise
        self._backoffs.pop(key, None)
        return self._adopt(key, channel)

    async def _dial_unless_moved(self, node: Node) -> ClientChannel:
        """Connect to a broker, and keep refreshing the metadata if there are other brokers.

        The address of a killed container does not answer, and its partitions move long before the
        attempt times out. A lookup has no timeout, so it is abandoned if the broker has moved.
        """
        address = node.host, node.port
        timer: asyncio.TimerHandle

        def check() -> None:
            nonlocal timer
            timer = self._loop.call_later(_SLOW_CONNECT_S, check)
            if self.reachability.is_looking_up(address):
                self.on_unreachable()
                if self._nodes.get(node.node_id) != node and not limit.expired():
                    limit.reschedule(self._loop.time())
            elif len(self._nodes) > 1:
                self.on_lost()

        timer = self._loop.call_later(_SLOW_CONNECT_S, check)
        try:
            async with asyncio.timeout(None) as limit:
                return await self._dial(address, node.node_id)
        except TimeoutError:
            raise NotConnected(f"broker {node.node_id} has left or changed its address") from None
        finally:
            timer.cancel()

    async def _open_any(self) -> ClientChannel:
        connected = [channel.address for channel in self._by_load()]
        known = {(node.host, node.port): node.node_id for node in self._nodes.values()}
        preferred = known if self._prefers_listed else {}
        misleading = self.reachability.misleading()
        candidates = {
            address: None if address in self._bootstrap else known.get(address)
            for address in (*connected, *preferred, *self._bootstrap, *known)
            if address in self._bootstrap or address not in misleading
        }
        try:
            return await self._open_first(candidates)
        except NotConnected:
            others = [
                each for each in self.reachability.misleading() if each not in self._bootstrap
            ]
            if not others:
                raise
        # Only other nodes answer, so the cluster was replaced or its brokers have moved.
        return await self._open_first(dict.fromkeys(others))

    async def _open_first(self, node_ids: Mapping[Address, int | None]) -> ClientChannel:
        """Return the first connection that opens to any address, with the broker expected there."""
        untried = sorted(node_ids, key=self.reachability.is_down)
        winner: asyncio.Future[ClientChannel] = self._loop.create_future()
        attempts: dict[Address, asyncio.Task[None]] = {}
        while not winner.done():
            if untried:
                address = untried.pop(0)
                race = self._race(address, node_ids[address], winner)
                attempts[address] = self._lifetime.spawn(race, "connect")
            pending = [attempt for attempt in attempts.values() if not attempt.done()]
            if not pending:
                raise _most_telling(attempts.values())
            wait_s = _HEAD_START_S if untried else _SLOW_CONNECT_S
            done, _ = await asyncio.wait(
                pending, timeout=wait_s, return_when=asyncio.FIRST_COMPLETED
            )
            if not (done or untried or winner.done()):
                untried = self._failed_behind_lookups(attempts)
        return winner.result()

    def _failed_behind_lookups(
        self, attempts: Mapping[Address, asyncio.Task[None]]
    ) -> list[Address]:
        """Return the addresses to try again, because all other attempts only wait for names."""
        failed = {at: attempt for at, attempt in attempts.items() if attempt.done()}
        if not failed or not all(
            map(self.reachability.is_looking_up, attempts.keys() - failed.keys())
        ):
            return []
        if isinstance(error := _most_telling(failed.values()), AuthenticationError):
            raise error
        return list(failed)

    async def _race(
        self, address: Address, node_id: int | None, winner: asyncio.Future[ClientChannel]
    ) -> None:
        """Connect to one of several broker addresses that the client is trying concurrently.

        If this connection is the first to open, it becomes the result of the future `winner`.
        Otherwise it is closed. Slower attempts are not cancelled, so that the log reports
        accurately whether their addresses are reachable.
        """
        channel = await self._dial(address, node_id)
        if winner.done():
            channel.close()
        else:
            winner.set_result(self._adopt(_ANY, channel))

    def _adopt(self, key: int, channel: ClientChannel) -> ClientChannel:
        replaced = self._channels.get(key)
        self._channels[key] = channel
        channel.on_close = lambda _: self.on_lost()
        if replaced is not None:
            replaced.close("no answer")
        return channel

    async def _dial(self, address: Address, node_id: int | None) -> ClientChannel:
        """Connect to an address, and check that broker `node_id` answers unless that is None."""
        label = f"{address[0]}:{address[1]}"
        for node in self._nodes.values():
            if (node.host, node.port) == address and node_id in (None, node.node_id):
                # Name the origin of an advertised address, which users will not find in their own
                # settings.
                origin = "" if address in self._bootstrap else " (its advertised.listeners)"
                label = f"broker {node.node_id} at {label}{origin}"
                break
        expected = None
        if node_id is not None and (cluster_id := self._metadata.cluster_id):
            expected = ExpectedNode(cluster_id, node_id, self._config.to_controllers)
        channel = await self._dialer.dial(address, label, expected)
        channel.on_stall = partial(self._stalled, label)
        return channel

    def _stalled(self, label: str, channel: ClientChannel) -> None:
        """Check with a new connection whether a broker whose response is overdue is still
        reachable.

        If the broker is known to be down and the cluster has other brokers, refresh the metadata,
        so that the client finds the new partition leaders without waiting for the request timeout.
        In that case, also close the stalled connection if other brokers can serve all its requests.
        """
        self._dialer.probe_soon(channel.address, label)
        if self.reachability.is_down(channel.address) and len(self._nodes) > 1:
            self.on_unreachable()
            if channel.awaits_only_lookups:
                channel.close("no answer")


def _most_telling(attempts: Iterable[asyncio.Task[None]]) -> BaseException:
    """Return the error of a failed attempt, preferably one that a retry would not cure."""
    failures = [error for each in attempts if (error := each.exception()) is not None]
    return max(failures, key=lambda error: isinstance(error, AuthenticationError))


def _node_id(key: int) -> int:
    return COORDINATOR - key if key <= COORDINATOR else key
