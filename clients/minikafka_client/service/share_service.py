"""The service for share groups, which handles records in any order and acknowledges each."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import replace
from signal import SIGINT, SIGTERM, Signals
from typing import Any, Final, Generic

from minikafka.runtime.tasks import Scope
from minikafka_client.cluster.lifetime import spawn_essential
from minikafka_client.config import at_least
from minikafka_client.consumer.settings import topic_names
from minikafka_client.errors import AuthorizationError, ClientError, ConfigError
from minikafka_client.fetched import TopicPartition
from minikafka_client.options.constructor import native_options
from minikafka_client.options.translation import translate_call
from minikafka_client.serialization.records import DeserializerLike, K, RecordDeserializer, V
from minikafka_client.service.dead_letters import DeadLetters
from minikafka_client.service.loop import Condition, ServiceLoop
from minikafka_client.service.processor import RecordProcessor, Retry, handler_tracer
from minikafka_client.service.queue_workers import QueueWorkers
from minikafka_client.service.service import check_subscription
from minikafka_client.share import ShareConsumer, ShareRecord

logger = logging.getLogger(__name__)

_DEFAULT_RETRY: Final = Retry(attempts=None)
_DEFAULT_DELIVERY_LIMIT: Final = 5
_RECHECK_INTERVAL_S: Final = 5.0


class ShareService(ServiceLoop, Generic[K, V]):
    """Calls a handler for each record of a share group, at least once. Start it with `run`.

    If the handler returns, the record is accepted. If it raises, the record is released after a
    backoff and delivered again, possibly to another member. After the last attempt the record is
    rejected, and the service continues. Locks are renewed while a handler runs.

    Args:
        handler: A plain or async function that takes a `ShareRecord`. A plain function runs on the
            event loop and blocks it.
        bootstrap: The brokers to contact first, as `"host:port"`, a comma-separated string or a
            list.
        *topics: The topics to read.
        group: The id of the share group. It is required.
        key_deserializer: A function or `Deserializer` that converts keys. By default keys are
            bytes.
        value_deserializer: A function or `Deserializer` that converts values. By default values are
            bytes.
        concurrency: The maximum number of handlers that run at the same time.
        retry: The policy for retrying a record. The number of attempts is the group's
            `share.delivery.count.limit`, unless the policy allows fewer.
        dead_letter_topic: The topic to which a record is written before it is rejected. Without it,
            the rejection is only logged.
        handler_timeout_ms: The time after which a handler is cancelled, which counts as a failed
            attempt. By default there is no limit.
        drain_timeout_ms: How long records in progress may take to finish at shutdown.
        stuck_after_ms: The time without progress after which `health` reports a record or the event
            loop as stuck.
        max_request_bytes: The `max_request_bytes` of the producer that writes dead letters.
        stop_signals: The signals that begin a graceful shutdown. They are handled only if the
            service runs in the main thread.
        **options: The options of `ShareConsumer`, except `acknowledgement`. Here `max_hold_ms` is
            unlimited by default.

    Raises:
        ConfigError: The group or the topics are missing, an option is invalid, or the service would
            read its own dead-letter topic.
    """

    def __init__(
        self,
        handler: Callable[[ShareRecord[K, V]], Awaitable[object] | None],
        bootstrap: str | Iterable[str],
        *topics: str | Iterable[str],
        group: str = "",
        key_deserializer: DeserializerLike[K] | None = None,
        value_deserializer: DeserializerLike[V] | None = None,
        concurrency: int = 16,
        retry: Retry = _DEFAULT_RETRY,
        dead_letter_topic: str | None = None,
        handler_timeout_ms: float | None = None,
        drain_timeout_ms: float = 20_000,
        stuck_after_ms: float = 300_000,
        max_request_bytes: int | None = None,
        stop_signals: Iterable[Signals] = (SIGTERM, SIGINT),
        **options: Any,
    ) -> None:
        at_least("concurrency", concurrency, 1)
        bootstrap = bootstrap if isinstance(bootstrap, str) else list(bootstrap)
        names, options = topic_names(topics), _consumer_options(bootstrap, options)
        # The group may have been passed under an alias such as `group_id`.
        group = options.pop("group", group)
        check_subscription(group, names, None, dead_letter_topic)
        processor = RecordProcessor(
            # The processor passes the consumer's ShareRecord to the handler.
            handler=handler,  # type: ignore[arg-type]
            timeout_ms=handler_timeout_ms,
            retry=retry,
            deserializer=RecordDeserializer.of(key_deserializer, value_deserializer),
            dead_letters=DeadLetters.of(
                bootstrap, dead_letter_topic, group, options, max_request_bytes
            ),
            tracer=handler_tracer(bootstrap, group, options),
        )
        super().__init__(processor, drain_timeout_ms, stuck_after_ms, stop_signals)
        self._retry = retry
        self._queue: ShareConsumer = ShareConsumer(bootstrap, *names, group=group, **options)
        self._consumer = self._queue
        self._workers = QueueWorkers(self._queue, processor, concurrency, self._fail)
        self._backlog: dict[TopicPartition, int] = {}
        self._may_see_configs = True

    def lag(self) -> dict[TopicPartition, int]:
        """Return the number of unfinished records in each partition, for the whole group.

        The numbers are refreshed every five seconds. This method is thread-safe.
        """
        return dict(self._backlog)

    def _condition(self) -> Condition:
        return Condition(self._queue.problem, self._workers.in_progress, {}, self._queue.assignment)

    async def _read(self, scope: Scope) -> None:
        await self._follow_limit()
        spawn_essential(scope, self._task_cancelled, self._watch_group(), "backlog")
        if not self._stopping.is_set():
            await self._workers.read()

    def _begin_drain(self, timeout_s: float) -> None:
        self._workers.begin_drain(timeout_s)

    async def _drain(self, timeout_s: float) -> None:
        await self._workers.drain(timeout_s)

    async def _watch_group(self) -> None:
        while True:
            # Errors are ignored here, because the consumer's own requests report the same problems.
            with contextlib.suppress(ClientError):
                backlog = await self._queue.backlog()
                self._backlog = {
                    topic_partition: each.lag or 0 for topic_partition, each in backlog.items()
                }
            await asyncio.sleep(_RECHECK_INTERVAL_S)
            with contextlib.suppress(ClientError):
                await self._follow_limit()

    async def _follow_limit(self) -> None:
        """Fetch the share group's delivery count limit, and cap the handler's attempts at that
        limit.

        If the limit cannot be read, assume the number of attempts in the retry policy, or else 5.
        """
        limit = None
        if self._may_see_configs:
            try:
                limit = await self._queue.delivery_limit()
            except AuthorizationError as error:
                self._may_see_configs = False
                text = "the group's delivery limit is unknown; pass it as Retry(attempts=...): %s"
                if self._retry.attempts is None:
                    logger.warning(text, error)
        limit = limit or self._retry.attempts or _DEFAULT_DELIVERY_LIMIT
        self._workers.delivery_limit = limit
        attempts = min(limit, self._retry.attempts or limit)
        self._processor.retry = replace(self._retry, attempts=attempts)


def _consumer_options(bootstrap: str | list[str], given: dict[str, Any]) -> dict[str, Any]:
    """Return the options for a service's share consumer, with aliases resolved and defaults added.

    Aliases are resolved here because the dead-letter producer uses the same options. Raise
    ConfigError if the `acknowledgement` option is given.
    """
    native = native_options(ShareConsumer.__init__)
    options = translate_call("share consumer", native, (bootstrap,), given)[1]
    if "acknowledgement" in options:
        raise ConfigError(
            "a service has no acknowledgement option: it acknowledges each record according to "
            "whether the handler returns or raises"
        )
    # Locks are renewed indefinitely, because `handler_timeout_ms` limits a job and `stuck_after_ms`
    # reports a hanging one.
    return {"max_hold_ms": float("inf"), **options}
