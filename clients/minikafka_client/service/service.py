"""The service loop on a consumer group: order by key, and commits of what is finished."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from functools import partial
from signal import SIGINT, SIGTERM, Signals
from typing import Any, Final, Generic

from minikafka.runtime.tasks import Scope
from minikafka_client.config import at_least
from minikafka_client.consumer import Consumer
from minikafka_client.consumer.settings import topic_names, topic_pattern
from minikafka_client.errors import ConfigError
from minikafka_client.fetched import TopicPartition
from minikafka_client.options.constructor import native_options
from minikafka_client.options.translation import translate_call
from minikafka_client.serialization.records import DeserializerLike, K, RecordDeserializer, V
from minikafka_client.service.dead_letters import DeadLetters
from minikafka_client.service.feed import Feed, FeedSettings
from minikafka_client.service.loop import Condition, ServiceLoop
from minikafka_client.service.processor import Handler, RecordProcessor, Retry, handler_tracer
from minikafka_client.service.scheduler import Scheduler
from minikafka_client.service.window import Order, PartitionWindow

_DEFAULT_RETRY: Final = Retry()
_CONSUMER_DEFAULTS: Final = {"start": "earliest", "rebalance_timeout_ms": 60_000}
_REPLACED_OPTIONS: Final = {
    "auto_commit_ms": "commit_interval_ms",
    "on_deserialization_error": "dead_letter_topic",
}


class Service(ServiceLoop, Generic[K, V]):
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
        settings = FeedSettings(order, max_pending, commit_interval_ms, drain_timeout_ms)
        bootstrap = bootstrap if isinstance(bootstrap, str) else list(bootstrap)
        names, options = topic_names(topics), _consumer_options(bootstrap, options)
        group = options.pop("group", group)  # given under another client's name
        check_subscription(group, names, options.get("pattern"), dead_letter_topic)
        processor = RecordProcessor(
            handler=handler,
            timeout_ms=handler_timeout_ms,
            retry=retry,
            deserializer=RecordDeserializer.of(key_deserializer, value_deserializer),
            dead_letters=DeadLetters.of(
                bootstrap, dead_letter_topic, group, options, max_request_bytes
            ),
            tracer=handler_tracer(bootstrap, group, options),
        )
        super().__init__(processor, drain_timeout_ms, stuck_after_ms, stop_signals)
        self._scheduler = Scheduler(concurrency, processor.attempt, self._progressed, self._fail)
        make_consumer = partial(Consumer, bootstrap, *names, group=group)
        self._feed = Feed(make_consumer, options, settings, self._scheduler)
        self._consumer = self._feed.consumer

    def lag(self) -> dict[TopicPartition, int]:
        """The unread and unfinished records of each assigned partition, as of its last fetch."""
        return self._feed.lag()

    def _condition(self) -> Condition:
        feed = self._feed
        assignment = [window.place for window in [*feed.windows.values()]]
        return Condition(
            feed.problem, self._scheduler.in_progress, feed.consumer.stalls(), assignment
        )

    async def _read(self, scope: Scope) -> None:
        self._scheduler.start()
        self._spawn(scope, self._feed.commit_periodically(), "commits")
        await self._feed.read()

    def _begin_drain(self, timeout_s: float) -> None:
        self._feed.consumer.stop()
        self._scheduler.begin_drain(self._feed.windows.values(), timeout_s)

    async def _drain(self, timeout_s: float) -> None:
        await self._scheduler.drain(list(self._feed.windows.values()), timeout_s)

    def _progressed(self, window: PartitionWindow) -> None:
        self._feed.resume_if_room(window)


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
    native = native_options(Consumer.__init__)
    options = translate_call("consumer", native, (bootstrap,), given)[1]
    for name, replacement in _REPLACED_OPTIONS.items():
        if options.pop(name, None) is not None:
            raise ConfigError(f"a service has no {name}: use {replacement}")
    return _CONSUMER_DEFAULTS | options


def check_subscription(
    group: str, topics: Collection[str], pattern: str | None, dead_letter_topic: str | None
) -> None:
    """Raises ConfigError."""
    compiled = topic_pattern(pattern)
    if not group or not (topics or compiled):
        raise ConfigError("a service needs a group, and topics or a pattern")
    if dead_letter_topic is None:
        return
    if dead_letter_topic in topics or (compiled and compiled.fullmatch(dead_letter_topic)):
        raise ConfigError(f"the service would read its own dead_letter_topic {dead_letter_topic}")
