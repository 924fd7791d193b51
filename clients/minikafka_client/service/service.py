"""The public interface of the service loop, and its life from start to shutdown."""

from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import Collection, Coroutine, Iterable
from contextlib import AsyncExitStack
from functools import partial
from signal import SIGINT, SIGTERM, Signals
from typing import Any, Final, Generic

from minikafka.runtime.tasks import Scope, call_in_loop
from minikafka_client.config import CallOptions, ConnectionOptions, at_least, parse_bootstrap
from minikafka_client.consumer import Consumer
from minikafka_client.consumer.settings import topic_names, topic_pattern
from minikafka_client.errors import ClientError, Closed, ConfigError
from minikafka_client.fetched import TopicPartition
from minikafka_client.observability.metrics import Metrics
from minikafka_client.observability.tracing import records_spans
from minikafka_client.options.translation import translate_call
from minikafka_client.serialization.records import DeserializerLike, K, RecordDeserializer, V
from minikafka_client.service.dead_letters import DeadLetters
from minikafka_client.service.feed import Feed, FeedSettings
from minikafka_client.service.health import Health, State, Watchdog
from minikafka_client.service.processor import Handler, RecordProcessor, Retry
from minikafka_client.service.scheduler import Scheduler
from minikafka_client.service.signals import on_signals
from minikafka_client.service.window import Order, PartitionWindow

logger = logging.getLogger(__name__)

_DEFAULT_RETRY: Final = Retry()
_CONSUMER_DEFAULTS: Final = {"start": "earliest", "rebalance_timeout_ms": 60_000}
_REPLACED_OPTIONS: Final = {
    "auto_commit_ms": "commit_interval_ms",
    "on_deserialization_error": "dead_letter_topic",
}


class Service(Generic[K, V]):
    """Calls `handler` for each record of a consumer group, at least once. Durations are in ms.

    Up to `concurrency` handlers run at a time; records with the same key run in order. A record
    that still fails after `retry` goes to `dead_letter_topic`; without one, the service stops. At
    most `max_pending` records of a partition are held beyond its oldest unfinished one.
    `max_request_bytes` is for the producer of dead letters. Other options are the consumer's, with
    `start="earliest"` by default. Raises ConfigError.
    """

    def __init__(
        self,
        handler: Handler[K, V],
        bootstrap: str | Iterable[str],
        *topics: str | Iterable[str],
        group: str = "",
        key_deserializer: DeserializerLike[K] | None = None,
        value_deserializer: DeserializerLike[V] | None = None,
        concurrency: int = 16,
        order: Order = "key",
        retry: Retry = _DEFAULT_RETRY,
        dead_letter_topic: str | None = None,
        handler_timeout_ms: float | None = None,
        drain_timeout_ms: float = 20_000,
        commit_interval_ms: float = 1_000,
        stuck_after_ms: float = 300_000,
        max_pending: int = 1_000,
        max_request_bytes: int | None = None,
        stop_signals: Iterable[Signals] = (SIGTERM, SIGINT),
        **options: Any,
    ) -> None:
        at_least("concurrency", concurrency, 1)
        at_least("stuck_after_ms", stuck_after_ms, 1)
        settings = FeedSettings(order, max_pending, commit_interval_ms, drain_timeout_ms)
        bootstrap = bootstrap if isinstance(bootstrap, str) else list(bootstrap)
        names, options = topic_names(topics), _consumer_options(bootstrap, options)
        group = options.pop("group", group)  # given under another client's name
        _check_subscription(group, names, options.get("pattern"), dead_letter_topic)
        self._dead_letters: DeadLetters | None = None
        if dead_letter_topic is not None:
            shared = {k: v for k, v in options.items() if k in ConnectionOptions.__annotations__}
            shared["max_request_bytes"] = max_request_bytes
            self._dead_letters = DeadLetters(bootstrap, dead_letter_topic, group, shared)
        if records_spans(tracer := options.get("tracer")):
            client_id = options.get("client_id", "minikafka-consumer")
            server = parse_bootstrap(bootstrap)[0]
            tracer = tracer.for_client(client_id=client_id, group=group, server=server)
        self._metrics = Metrics()
        processor = RecordProcessor(
            handler=handler,
            timeout_ms=handler_timeout_ms,
            retry=retry,
            deserializer=RecordDeserializer.of(key_deserializer, value_deserializer),
            dead_letters=self._dead_letters,
            tracer=tracer,
            metrics=self._metrics,
        )
        self._scheduler = Scheduler(concurrency, processor.attempt, self._progressed, self._fail)
        make_consumer = partial(Consumer, bootstrap, *names, group=group)
        self._feed = Feed(make_consumer, options, settings, self._scheduler)
        self._drain_timeout_s = drain_timeout_ms / 1000
        self._watchdog = Watchdog(stuck_after_ms / 1000)
        self._stop_signals = tuple(stop_signals)
        self._loop: asyncio.AbstractEventLoop | None = None
        self._stopping = asyncio.Event()
        self._state: State = "new"
        self._failure: BaseException | None = None

    async def run(self) -> None:
        """Serve until `stop` or a stop signal, then drain, commit and leave the group.

        That takes at most `drain_timeout_ms` plus `close_timeout_ms`. Cancelling this call or a
        second signal skips the drain. Raises what has stopped the service: HandlerError,
        DeserializationError, or a ClientError of the start or that is not retriable.
        """
        if self._state != "new":
            raise Closed("a Service runs only once")
        self._state, self._loop = "starting", asyncio.get_running_loop()
        self._scheduler.start()
        try:
            with on_signals(self._stop_signals, self._signalled):
                await self._serve()
        finally:
            self._state = "stopped" if self._failure is None else "failed"
        if self._failure is not None:
            raise self._failure

    def stop(self) -> None:
        """Begin an orderly shutdown; `run` returns when it is over.

        A handler or another thread may call this.
        """
        if self._loop is None:
            self._stop()
        else:
            call_in_loop(self._loop, self._stop)

    def health(self) -> Health:
        """The current condition, without any request. Any thread may ask."""
        state, feed, jobs = self._state, self._feed, self._scheduler.in_progress
        problem = feed.problem if self._failure is None else str(self._failure)
        if problem is None and state in ("running", "draining"):
            problem = self._watchdog.problem(jobs, feed.consumer.stalls())
        healthy = state == "running" and problem is None
        assignment = [window.place for window in [*feed.windows.values()]]
        return Health(healthy, state, problem, assignment, sum(self.lag().values()), len(jobs))

    def lag(self) -> dict[TopicPartition, int]:
        """The unread and unfinished records of each assigned partition, as of its last fetch."""
        return self._feed.lag()

    def metrics(self) -> dict[str, float]:
        """The consumer's metrics and the handler's, by name."""
        return self._feed.consumer.metrics() | self._metrics.snapshot()

    async def _serve(self) -> None:
        scope, feed = Scope("minikafka-service", self._fail), self._feed
        async with AsyncExitStack() as shutdown:
            if self._dead_letters is not None:
                # Unacknowledged dead letters are not committed, so they need no flush.
                shutdown.push_async_callback(self._dead_letters.producer.close, 0)
            shutdown.push_async_callback(feed.consumer.close)  # commits, through on_revoked
            shutdown.push_async_callback(scope.close)
            shutdown.push_async_callback(self._drain, 0)
            shutdown.callback(self._stop)
            self._spawn(scope, self._watchdog.run(), "watchdog")
            self._spawn(scope, self._start_and_read(scope), "reader")
            await self._stopping.wait()
            await self._drain(self._drain_timeout_s)

    def _spawn(self, scope: Scope, work: Coroutine[Any, Any, None], name: str) -> None:
        def ended(task: asyncio.Task[None]) -> None:
            if task.cancelled() and not self._stopping.is_set():
                text = f"the application has cancelled the service's task {name!r}"
                self._fail(name, ClientError(text))

        scope.spawn(work, name).add_done_callback(ended)

    def _stop(self) -> None:
        if self._state == "running":
            self._state = "draining"
            self._feed.consumer.stop()
            self._scheduler.begin_drain(self._feed.windows.values(), self._drain_timeout_s)
        self._stopping.set()

    async def _start_and_read(self, scope: Scope) -> None:
        if self._dead_letters is not None:
            await self._dead_letters.producer.start()
        await self._feed.consumer.start()
        if not self._stopping.is_set():
            self._state = "running"
            self._spawn(scope, self._feed.commit_periodically(), "commits")
            await self._feed.read()

    async def _drain(self, timeout_s: float) -> None:
        await self._scheduler.drain(list(self._feed.windows.values()), timeout_s)

    def _progressed(self, window: PartitionWindow) -> None:
        self._feed.resume_if_room(window)

    def _signalled(self) -> None:
        if self._stopping.is_set():
            self._scheduler.begin_drain(self._feed.windows.values(), 0)
        else:
            logger.info("stopping: finishing the records in progress")
            self.stop()

    def _fail(self, task_name: str, failure: BaseException) -> None:
        if self._failure is None:
            self._failure = failure
        else:
            logger.error("%s failed, too", task_name, exc_info=failure)
        self.stop()


async def run(
    handler: Handler[K, V],
    bootstrap: str | Iterable[str],
    *topics: str | Iterable[str],
    group: str = "",
    key_deserializer: DeserializerLike[K] | None = None,
    value_deserializer: DeserializerLike[V] | None = None,
    **options: Any,
) -> None:
    """Short for `await Service(...).run()`, which describes the options."""
    options |= {"key_deserializer": key_deserializer, "value_deserializer": value_deserializer}
    await Service(handler, bootstrap, *topics, group=group, **options).run()


def _consumer_options(bootstrap: str | Iterable[str], given: dict[str, Any]) -> dict[str, Any]:
    """The options under their native names, which the dead-letter producer needs as well."""
    native = frozenset(
        {*inspect.signature(Consumer.__init__).parameters, *CallOptions.__annotations__}
    )
    options = translate_call("consumer", native, (bootstrap,), given)[1]
    for name, replacement in _REPLACED_OPTIONS.items():
        if options.pop(name, None) is not None:
            raise ConfigError(f"a service has no {name}: use {replacement}")
    return _CONSUMER_DEFAULTS | options


def _check_subscription(
    group: str, topics: Collection[str], pattern: str | None, dead_letter_topic: str | None
) -> None:
    compiled = topic_pattern(pattern)
    if not group or not (topics or compiled):
        raise ConfigError("a service needs a group, and topics or a pattern")
    if dead_letter_topic is None:
        return
    if dead_letter_topic in topics or (compiled and compiled.fullmatch(dead_letter_topic)):
        raise ConfigError(f"the service would read its own dead_letter_topic {dead_letter_topic}")
