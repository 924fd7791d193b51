"""The entry point to the cluster for all parts of a client. Deadlines are in loop time."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from typing import TypeVar

from minikafka.channel.backoff import Backoff
from minikafka.channel.errors import ChannelError, ConnectionLost, RequestTimedOut, UnsupportedApi
from minikafka.protocol.errors import ErrorCode, UnencodableMessage, UnsupportedVersion
from minikafka.protocol.types import Message
from minikafka.runtime.entropy import random_source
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

R = TypeVar("R", bound=Message)
T = TypeVar("T")


class Cluster:
    """Shared by all parts of one client; `start` before use, `close` after.

    Whatever needs a connection may raise AuthenticationError and Closed besides what it names.
    """

    def __init__(self, config: ClientConfig, metrics: Metrics | None = None) -> None:
        self.config = config
        self.metrics = Metrics() if metrics is None else metrics
        self.random = random_source()
        self._loop = asyncio.get_running_loop()
        self._lifetime = lifetime = Lifetime()
        self._metadata = metadata = Metadata()
        self._connections = Connections(config, metadata.nodes, lifetime, self.metrics, self.random)
        self._updater = MetadataUpdater(
            config, metadata, self._connections, lifetime, self.random, self.ask
        )
        self.scope = lifetime.scope
        self.nodes = metadata.nodes
        self.topics = metadata.topics
        # Bound here because they are called for every batch.
        self.connected = self._connections.connected
        self.note_leader_epoch = metadata.note_leader_epoch

    # --- life

    async def start(self, timeout_s: float) -> None:
        """Get the first metadata. Raises Timeout."""
        await self.refresh([], timeout_s)

    @property
    def closed(self) -> bool:
        """Whether `close` has been called."""
        return self._lifetime.closed

    async def close(self) -> None:
        """Close all connections and cancel all tasks, without waiting for responses."""
        if self.closed:
            return
        self._lifetime.closed = True
        self._connections.close()
        try:
            await self.scope.close()
        finally:
            self._connections.close()  # opened meanwhile

    # --- requests

    async def ask(
        self,
        node_id: int | None,
        request: Request,
        response: type[R],
        deadline: float,
        *,
        at_most: int | None = None,
        patience_s: float | None = None,
    ) -> R:
        """Send one request to a broker (None: any), without retries.

        After `patience_s` without a response the connection is closed, by default after the request
        timeout of the config. Raises NotConnected, Timeout, BrokerError(UNSUPPORTED_VERSION), and
        ConfigError for a value that the protocol cannot carry.
        """
        channel = await self.channel(node_id, self.remaining(deadline))
        remaining = self.remaining(deadline)
        api = response.__name__.removesuffix("Response")
        try:
            version = channel.version_of(response.api_key, at_most)
            message = request if isinstance(request, Message) else request(version)
            async with asyncio.timeout(remaining):
                await channel.throttle.wait()
                within_s = min(patience_s or self.config.request_timeout_s, remaining)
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
            raise ConfigError(f"an argument does not fit the protocol: {error}") from None
        except ChannelError as error:
            # A SASL listener answers ApiVersions and hangs up on the first other request.
            is_first = isinstance(error, ConnectionLost) and not self.nodes
            hint = " (if the listener requires SASL, set security_protocol and sasl_mechanism)"
            needs_hint = is_first and self.config.security.sasl is None
            raise NotConnected(f"{error}{hint if needs_hint else ''}") from error

    async def channel(self, node_id: int | None, timeout_s: float) -> ClientChannel:
        """An open channel to a broker (None: any). Raises NotConnected, Timeout."""
        if node_id is not None and (channel := self.connected(node_id)) is not None:
            return channel
        try:
            async with asyncio.timeout(timeout_s):
                return await self._connections.channel(node_id)
        except TimeoutError:
            raise Timeout(self.explain("no connection in time")) from None

    def open_soon(self, node_id: int) -> asyncio.Task[ClientChannel]:
        """The task that connects to a broker, shared by all callers."""
        return self._connections.open_soon(node_id)

    # --- deadlines and retries

    def deadline(self, timeout_s: float | None = None) -> float:
        """Loop time after `timeout_s`, by default the config's timeout of a whole call."""
        return self._loop.time() + (self.config.api_timeout_s if timeout_s is None else timeout_s)

    def remaining(self, deadline: float) -> float:
        """Seconds until the deadline. Raises Timeout when it has passed, Closed."""
        if self.closed:
            raise Closed("the client is closed")
        check_loop(self._loop)
        left = deadline - self._loop.time()
        if left <= 0.0005:
            raise Timeout(self.explain("timed out"))
        return left

    def backoff(self) -> Backoff:
        """The backoff between the attempts of one call."""
        return Backoff(self.random, self.config.retry_backoff_ms, self.config.retry_backoff_max_ms)

    async def pause(
        self, backoff: Backoff, deadline: float, cause: BaseException | None = None
    ) -> None:
        """Wait before the next attempt. Without time for one, raises a Timeout with `cause`."""
        if self.closed:
            raise Closed("the client is closed")
        delay, left = backoff.next_delay_s(), deadline - self._loop.time()
        await asyncio.sleep(min(delay, left))
        if left <= delay or self._loop.time() >= deadline:
            text = "timed out" if cause is None else f"timed out: {cause}"
            raise Timeout(
                self.explain(str(cause) if isinstance(cause, Timeout) else text)
            ) from cause

    async def retry(
        self, attempt: Callable[[], Awaitable[T]], deadline: float, backoff: Backoff | None = None
    ) -> T:
        """Call `attempt` until it succeeds or raises an error that is not retriable.

        Raises Timeout with the last reason; an attempt that the deadline cut short gives none.
        """
        backoff = backoff or self.backoff()
        reason: ClientError | None = None
        while True:
            try:
                return await attempt()
            except ClientError as error:
                if not error.retriable:
                    raise
                if reason is None or deadline - self._loop.time() > 0.002:
                    reason = error
            await self.pause(backoff, deadline, reason)

    def explain(self, text: str, topics: Iterable[str] = ()) -> str:
        """`text`, the brokers that are not reached or that throttle, and these topics' problems."""
        brokers = [*self._connections.reachability.reasons(), *self._connections.throttles()]
        reasons = [*brokers, *map(self._metadata.problem, topics)]
        return "; ".join([text, *(each for each in reasons if each and each not in text)])

    # --- metadata

    async def refresh(
        self, topics: Iterable[str] | None, timeout_s: float, *, create: bool = True
    ) -> None:
        """Update the metadata of the brokers and these topics (None: all). Raises Timeout.

        With `create` the broker may create missing topics, unless the config forbids it.
        """
        wanted = None if topics is None else frozenset(topics)
        deadline = self.deadline(timeout_s)
        create = create and self.config.allow_auto_create_topics

        async def attempt() -> None:
            try:
                async with asyncio.timeout_at(deadline):
                    await self._updater.fetch(wanted, deadline, create=create)
            except TimeoutError as error:
                text = f"no metadata in {timeout_s:.3g} s"
                raise Timeout(self.explain(text, sorted(wanted or ()))) from error

        await self.retry(attempt, deadline)

    async def topic(self, name: str, deadline: float, *, create: bool = True) -> TopicInfo:
        """Fresh metadata of a topic, once it has partitions. Raises BrokerError, Timeout."""

        async def attempt() -> TopicInfo:
            await self.refresh([name], self.remaining(deadline), create=create)
            info = self.topics.get(name)
            code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if info is None else info.error_code
            if info is None or code or not info.partitions:
                raise BrokerError(code or ErrorCode.LEADER_NOT_AVAILABLE, name)
            return info

        return await self.retry(attempt, deadline)

    def watch(
        self, topics: Callable[[], Iterable[str] | None], on_change: Callable[[TopicChange], None]
    ) -> None:
        """Keep the topics that `topics()` names (None: all) fresh, without creating any.

        `on_change` is called after every refresh, for each topic that has changed, watched or not.
        """
        self._updater.watch(Watcher(topics, on_change))

    def refresh_soon(self) -> None:
        """Refresh the watched topics in the background; calls in quick succession count once."""
        self._updater.refresh_soon()

    @property
    def controller_id(self) -> int:
        """The broker that takes requests for the controller, -1 if unknown."""
        return self._metadata.controller_id

    def leader(self, topic: str, partition: int) -> int:
        """The leader's node id, -1 if unknown."""
        found = self._metadata.partition(topic, partition)
        return -1 if found is None else found.leader

    def leader_epoch(self, topic: str, partition: int) -> int:
        """The leader epoch, -1 if unknown. A broker refuses a request with another epoch than its
        own, so a deposed leader cannot answer from an outdated log (KIP-320).
        """
        found = self._metadata.partition(topic, partition)
        return -1 if found is None else found.leader_epoch
