"""The object through which all parts of a client reach the cluster.

Deadlines are absolute times on the event loop's clock.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Final

from minikafka.channel.backoff import Backoff
from minikafka.channel.errors import ChannelError, ConnectionLost, RequestTimedOut, UnsupportedApi
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, UnencodableMessage, UnsupportedVersion
from minikafka.protocol.types import Message
from minikafka.runtime.entropy import random_source
from minikafka_client.cluster.broker_check import BrokerCheck
from minikafka_client.cluster.client_channel import ClientChannel
from minikafka_client.cluster.connections import Connections
from minikafka_client.cluster.lifetime import Lifetime, check_loop
from minikafka_client.cluster.metadata import Metadata, TopicChange, TopicInfo
from minikafka_client.cluster.updater import MetadataUpdater, Watcher
from minikafka_client.cluster.versions import Request, unsupported
from minikafka_client.config import ClientConfig
from minikafka_client.errors import (
    BrokerError,
    ClientError,
    Closed,
    ConfigError,
    NotConnected,
    Timeout,
)
from minikafka_client.observability.metrics import Metrics

_STARTUP_HANDSHAKES: Final = 8
"""The round trips of starting a client take at most as long as opening this many connections."""
_RECHECK_BROKER_S: Final = 0.25
"""How often a request that waits for a connection checks whether it needs another broker."""


class Cluster:
    """The connections and the metadata of one client. Call `start` before use and `close` after.

    Any method that needs a connection may also raise AuthenticationError or Closed.
    """

    def __init__(self, config: ClientConfig, metrics: Metrics | None = None) -> None:
        self.config = config
        self.metrics = Metrics() if metrics is None else metrics
        self.random = random_source()
        self._loop = asyncio.get_running_loop()
        self.started_at = self.now()
        self._lifetime = lifetime = Lifetime()
        self._metadata = metadata = Metadata()
        self._connections = Connections(config, metadata, lifetime, self.metrics, self.random)
        ask = partial(self.ask, response_timeout_s=config.request_timeout_s)
        self._updater = MetadataUpdater(
            config, metadata, self._connections, lifetime, self.random, ask
        )
        self._check = BrokerCheck(
            metadata.nodes, self._connections, lifetime, self.random, self._updater.list_brokers
        )
        self.check_brokers_at = self._check.check_at
        self.spawn_restartable = lifetime.spawn_restartable
        self.refresh_from = self._updater.refresh_from
        self.last_throttled_at = self._connections.last_throttled_at
        self.scope = lifetime.scope
        self.nodes = metadata.nodes
        self.topics = metadata.topics
        # These methods are bound once because they are called for every batch.
        self.connected = self._connections.connected
        self.note_activity = self._check.note_activity
        self.note_leader_epoch = metadata.note_leader_epoch

    # --- lifecycle

    async def start(self, timeout_s: float) -> None:
        """Connect and fetch the list of brokers. Raise Timeout if no broker responds in time."""
        self.started_at = self.now()
        try:
            await self.refresh([], timeout_s)
        except Timeout as error:
            # A handshake may have shown by now that the brokers are distant.
            deadline = min(self.startup_deadline(), self.started_at + self.config.api_timeout_s)
            if (left_s := deadline - self.now()) <= 0:
                raise
            try:
                await self.refresh([], left_s)
            except Timeout:
                raise error from error.__cause__

    def startup_deadline(self) -> float:
        """Return the deadline that `start` and all further steps of a client's start share."""
        return self.started_at + self.startup_timeout_s()

    def startup_timeout_s(self) -> float:
        """Return `connect_timeout_ms` in seconds, plus an allowance for the measured latency."""
        needed_s = _STARTUP_HANDSHAKES * self.handshake_s
        allowance_s = min(needed_s, 3 * self.config.connect_timeout_s)
        return self.config.connect_timeout_ms / 1000 + allowance_s

    @property
    def handshake_s(self) -> float:
        """How long it takes to open a connection to the most distant broker, or 0 if unknown."""
        return self._connections.reachability.handshake_s

    @property
    def closed(self) -> bool:
        return self._lifetime.closed

    async def close(self) -> None:
        """Close all connections and cancel all tasks, without waiting for responses."""
        if self.closed:
            return
        self._lifetime.closed = True
        self._check.close()
        self._connections.close()
        try:
            await self.scope.close()
        finally:
            # A task may have opened a connection while the scope was closing.
            self._connections.close()

    # --- requests

    async def ask[R: Message](
        self,
        node_id: int | None,
        request: Request,
        response: type[R],
        deadline: float,
        *,
        at_most: int | None = None,
        response_timeout_s: float | None = None,
        has_moved: Callable[[], Awaitable[bool]] | None = None,
    ) -> R:
        """Send one request to broker `node_id`, or to any broker if None, and return the response.

        The request is not retried. The connection is closed if it transfers nothing for
        `response_timeout_s`, which defaults to the request timeout. If `response_timeout_s` is
        given, a response that is still arriving may take until after `deadline`.

        While a connection is slow to open, `has_moved` is called repeatedly to find out whether
        another broker has taken over as the leader or coordinator that the request needs.

        Raises:
            NotConnected: The connection failed, or `has_moved` returned true.
            Timeout: No response arrived in time.
            BrokerError: The broker is too old for the request (`UNSUPPORTED_VERSION`).
            ConfigError: A value in the request cannot be encoded.
        """
        channel = await self._channel_unless_moved(node_id, deadline, has_moved)
        # The check itself sends Metadata requests, which must not keep an idle client busy.
        if response.api_key != ApiKey.METADATA and not self.config.to_controllers:
            self.note_activity()
        remaining = self.remaining(deadline)
        api = response.__name__.removesuffix("Response")
        try:
            version = channel.version_of(response.api_key, at_most)
            message = request if isinstance(request, Message) else request(version)
            async with asyncio.timeout(remaining) as limit:
                await channel.throttle.wait()
                if response_timeout_s is not None:
                    limit.reschedule(None)
                within_s = min(response_timeout_s or self.config.request_timeout_s, remaining)
                return await channel.call_version(message, response, version, within_s)
        except (TimeoutError, RequestTimedOut) as error:
            host, port = channel.address
            text = f"{api}Request: no answer in time from {host}:{port}"
            raise Timeout(self.explain(text)) from error
        except UnsupportedApi as error:
            raise BrokerError(ErrorCode.UNSUPPORTED_VERSION, api, str(error)) from None
        except UnsupportedVersion as error:
            raise unsupported(api, str(error)) from None
        except UnencodableMessage as error:
            raise ConfigError(
                f"an argument does not fit the protocol's field types: {error}"
            ) from None
        except ChannelError as error:
            # A SASL listener answers ApiVersions and hangs up on the first other request.
            is_first = isinstance(error, ConnectionLost) and not self.nodes
            hint = " (if the listener requires SASL, set security_protocol and sasl_mechanism)"
            needs_hint = is_first and self.config.security.sasl is None
            raise NotConnected(f"{error}{hint if needs_hint else ''}") from error

    async def channel(self, node_id: int | None, timeout_s: float | None) -> ClientChannel:
        """Return an open connection to broker `node_id`, or to any broker if `node_id` is None.

        Raise NotConnected if connecting fails, and Timeout if it takes longer than `timeout_s`.
        """
        if node_id is not None and (channel := self.connected(node_id)) is not None:
            return channel
        try:
            async with asyncio.timeout(timeout_s):
                return await self._connections.channel(node_id)
        except TimeoutError:
            raise Timeout(self.explain("timed out while connecting to a broker")) from None

    async def _channel_unless_moved(
        self, node_id: int | None, deadline: float, has_moved: Callable[[], Awaitable[bool]] | None
    ) -> ClientChannel:
        """Wait for a connection like `channel`, but only while the broker is still the right one.

        The address of a killed container does not answer, and other brokers take over long before
        the attempt times out.
        """
        timeout_s = self.remaining(deadline)
        if has_moved is None or node_id is None or self.connected(node_id) or len(self.nodes) < 2:
            return await self.channel(node_id, timeout_s)

        async def watch() -> None:
            while True:
                await asyncio.sleep(_RECHECK_BROKER_S)
                with suppress(ClientError):
                    if await has_moved():
                        limit.reschedule(self.now())
                        return

        try:
            async with asyncio.timeout(None) as limit:
                watcher = self._lifetime.spawn(watch(), "look for another broker")
                try:
                    return await self.channel(node_id, timeout_s)
                finally:
                    watcher.cancel()
        except TimeoutError:
            text = "another broker has taken over from one that does not answer"
            raise NotConnected(self.explain(text)) from None

    # --- deadlines and retries

    def now(self) -> float:
        """Return the event loop's time."""
        return self._loop.time()

    def deadline(self, timeout_s: float | None = None) -> float:
        """Return the event loop time that is `timeout_s` seconds from now.

        If `timeout_s` is None, the client's `api_timeout_ms` setting is used.
        """
        return self.now() + (self.config.api_timeout_s if timeout_s is None else timeout_s)

    def remaining(self, deadline: float) -> float:
        """Return the seconds until `deadline`, or raise Timeout if it has passed.

        Raise Closed if the client is closed.
        """
        if self.closed:
            raise Closed("the client is closed")
        check_loop(self._loop)
        left = deadline - self.now()
        if left <= 0.0005:
            raise Timeout(self.explain("timed out"))
        return left

    def backoff(self) -> Backoff:
        """Return a new `Backoff`, which computes the delays between the retries of one call."""
        return Backoff(self.random, self.config.retry_backoff_ms, self.config.retry_backoff_max_ms)

    async def pause(
        self, backoff: Backoff, deadline: float, cause: BaseException | None = None
    ) -> None:
        """Sleep before a request is retried.

        If the deadline comes before the retry, raise a Timeout that is chained to the error
        `cause`.
        """
        if self.closed:
            raise Closed("the client is closed")
        delay, left = backoff.next_delay_s(), deadline - self.now()
        await asyncio.sleep(min(delay, left))
        if left <= delay or self.now() >= deadline:
            text = "timed out" if cause is None else f"timed out: {cause}"
            raise Timeout(
                self.explain(str(cause) if isinstance(cause, Timeout) else text)
            ) from cause

    async def retry[T](
        self, attempt: Callable[[], Awaitable[T]], deadline: float, backoff: Backoff | None = None
    ) -> T:
        """Call `attempt` until it succeeds or raises an error that is not retriable.

        At the deadline, raise a Timeout that names the error of the last failed attempt. If the
        deadline interrupted that attempt, the Timeout names the error of the previous attempt
        instead, provided that there was one.
        """
        backoff = backoff or self.backoff()
        reason: ClientError | None = None
        while True:
            try:
                return await attempt()
            except ClientError as error:
                if not error.retriable:
                    raise
                if reason is None or deadline - self.now() > 0.002:
                    reason = error
            await self.pause(backoff, deadline, reason)

    def explain(self, text: str, topics: Iterable[str] = ()) -> str:
        """Extend an error message with its likely causes.

        The causes are unreachable brokers, brokers that throttle the client, and metadata errors of
        `topics`.
        """
        brokers = [*self._connections.reachability.reasons(), *self._connections.throttles()]
        reasons = [*brokers, *map(self._metadata.problem, topics)]
        return "; ".join([text, *(each for each in reasons if each and each not in text)])

    # --- metadata

    async def refresh(
        self, topics: Iterable[str] | None, timeout_s: float, *, create: bool = True
    ) -> None:
        """Fetch the metadata of the brokers and of `topics`, or of all topics if None.

        With `create`, the broker may create missing topics unless `allow_auto_create_topics` is
        off. Raise Timeout if no broker responds in time.
        """
        wanted = None if topics is None else frozenset(topics)
        deadline = self.deadline(timeout_s)
        create = create and self.config.allow_auto_create_topics

        async def attempt() -> None:
            try:
                async with asyncio.timeout_at(deadline):
                    await self._updater.fetch(wanted, deadline, create=create)
            except TimeoutError as error:
                text = f"no metadata was received from any broker in {timeout_s:.3g} s"
                raise Timeout(self.explain(text, sorted(wanted or ()))) from error

        await self.retry(attempt, deadline)
        self.note_activity()

    async def topic(self, name: str, deadline: float, *, create: bool = True) -> TopicInfo:
        """Fetch a topic's metadata, retrying until the topic exists and has partitions.

        Raise BrokerError for an error that is not retriable, and Timeout at the deadline.
        """

        async def attempt() -> TopicInfo:
            await self.refresh([name], self.remaining(deadline), create=create)
            info = self.topics.get(name)
            code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if info is None else info.error_code
            if info is None or code or not info.partitions:
                raise BrokerError(code or ErrorCode.LEADER_NOT_AVAILABLE, name)
            return info

        return await self.retry(attempt, deadline)

    def watch(
        self,
        topics: Callable[[], Iterable[str] | None],
        on_change: Callable[[TopicChange], None],
        on_replaced: Callable[[], None] | None = None,
    ) -> None:
        """Keep the metadata of some topics up to date in the background, without creating them.

        `topics()` returns their names, or None for all topics. After every refresh, `on_change` is
        called for each topic that has changed, whether or not it is watched. `on_replaced` is
        called when the cluster id changes.
        """
        self._updater.watch(Watcher(topics, on_change, on_replaced))

    def refresh_soon(self) -> None:
        """Schedule a background refresh of the metadata of the watched topics.

        Calls in quick succession cause only one refresh.
        """
        self._updater.refresh_soon()

    @property
    def cluster_id(self) -> str | None:
        return self._metadata.cluster_id

    @property
    def controller_id(self) -> int:
        """The id of a broker that accepts requests for the controller, or -1 if unknown."""
        return self._metadata.controller_id

    def leader(self, topic: str, partition: int) -> int:
        """Return the node id of a partition's leader, or -1 if it is unknown."""
        found = self._metadata.partition(topic, partition)
        return -1 if found is None else found.leader

    def leader_epoch(self, topic: str, partition: int) -> int:
        """Return a partition's leader epoch, or -1 if it is unknown.

        A broker rejects a request whose epoch differs from the broker's, so a former leader cannot
        answer from an outdated log (KIP-320).
        """
        found = self._metadata.partition(topic, partition)
        return -1 if found is None else found.leader_epoch
