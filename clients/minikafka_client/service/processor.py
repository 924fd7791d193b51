"""Makes one attempt to process a record.

An attempt deserializes the record, calls the application's handler, and deals with any failure.
"""

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextvars import copy_context
from dataclasses import dataclass, field
from typing import Any, Final

from minikafka.channel.backoff import Backoff
from minikafka.runtime.entropy import random_source
from minikafka.runtime.tasks import yield_to_loop
from minikafka_client.callbacks import NeverRuns, check_hook, complete_call
from minikafka_client.config import at_least, parse_bootstrap
from minikafka_client.consumer.time_slice import HandlerGate
from minikafka_client.errors import (
    ClientError,
    ConfigError,
    DeserializationError,
    HandlerError,
    is_transient,
)
from minikafka_client.fetched import ConsumerRecord
from minikafka_client.observability.metrics import Metrics
from minikafka_client.observability.tracing import Tracer, records_spans
from minikafka_client.serialization.records import RecordDeserializer
from minikafka_client.service.dead_letters import DeadLetters, leaves
from minikafka_client.service.outages import LastAttempts
from minikafka_client.service.work import ThreadCall, Work

logger = logging.getLogger(__name__)

type Handler[K = bytes, V = bytes] = Callable[[ConsumerRecord[K, V]], Awaitable[object] | None]
"""A plain or async function that processes one record. The record counts as finished when the
function returns.
"""

_TIMER_RESOLUTION_S: Final = 0.001
_TIMEOUTS_FOR_THREAD: Final = 5
"""How many more timeouts a record waits for an overdue thread, which may never return."""


@dataclass(frozen=True)
class Retry:
    """The policy for retrying a record whose handler raised an exception.

    Attributes:
        attempts: The maximum number of handler calls for one record, including the first. None
            means no limit. Defaults to 5.
        backoff_ms: The delay before the first retry. It doubles with each retry, with jitter.
        backoff_max_ms: The upper limit of the delay.
        give_up_on: The exception types that are never retried, even inside an ExceptionGroup.
        outage_ms: The length of an outage that a record's attempts must outlast. While the handler
            succeeds for no other record, the last two attempts are spread over this time. Defaults
            to 0, but a service that is given no `retry` uses 10,000.

    Raises:
        ConfigError: A number is out of range.
    """

    attempts: int | None = 5
    backoff_ms: float = 100
    backoff_max_ms: float = 10_000
    give_up_on: tuple[type[Exception], ...] = ()
    outage_ms: float = 0

    def __post_init__(self) -> None:
        if self.attempts is not None:
            at_least("attempts", self.attempts, 1)
        at_least("outage_ms", self.outage_ms, 0)
        at_least("backoff_ms", self.backoff_ms, 0)
        at_least("backoff_max_ms", self.backoff_max_ms, self.backoff_ms)

    def allows(self, attempts: int, error: BaseException | None) -> bool:
        """Return whether a record should be tried again.

        Args:
            attempts: The number of attempts that have failed so far.
            error: The exception of the latest attempt, or None.
        """
        exhausted = self.attempts is not None and attempts >= self.attempts
        causes = () if error is None else (error, *leaves(error))
        return not exhausted and not any(isinstance(each, self.give_up_on) for each in causes)


def handler_tracer(
    bootstrap: str | list[str], group: str, options: Mapping[str, Any]
) -> Tracer | None:
    """Return the tracer for a service's handler calls, or None if `options` has no `tracer`.

    A tracer that records spans is bound to the client id, the group and the first bootstrap server.
    """
    tracer: Tracer | None = options.get("tracer")
    if not records_spans(tracer):
        return tracer
    client_id = options.get("client_id", "minikafka-consumer")
    return tracer.for_client(client_id=client_id, group=group, server=parse_bootstrap(bootstrap)[0])


@dataclass(kw_only=True)
class RecordProcessor:
    """Deserializes a record, calls the application's handler, and deals with the handler's failure.

    A failed record is either scheduled for a retry or written to the dead-letter topic.
    """

    handler: Handler[Any, Any]
    timeout_ms: float | None
    retry: Retry
    deserializer: RecordDeserializer | None
    dead_letters: DeadLetters | None
    tracer: Tracer | None
    metrics: Metrics = field(default_factory=Metrics)

    def __post_init__(self) -> None:
        handler: object = self.handler
        retry: object = self.retry
        if not callable(handler):
            raise ConfigError(f"the handler is {handler!r}: the first argument must be a function")
        check_hook(handler)
        if not isinstance(retry, Retry):
            raise ConfigError(f"retry is {retry!r}: pass Retry(attempts=...)")
        if self.timeout_ms is not None:
            at_least("handler_timeout_ms", self.timeout_ms, 1)
        self._random = random_source()
        self._gate = HandlerGate()
        self._last_attempts = LastAttempts(retry.outage_ms / 1000)
        self._handled = self.metrics.counter("records-handled-total")
        self._retried = self.metrics.counter("handler-retry-total")
        self._dead = self.metrics.counter("dead-letter-total")
        self._latency = self.metrics.latency("handler-latency")

    async def attempt(self, job: Work) -> float | None:
        """Make one attempt to process a record with the application's handler.

        Return None if the record was handled or written to the dead-letter topic. Otherwise, return
        the number of seconds until the next attempt.

        Without a dead-letter topic, raise HandlerError or DeserializationError for a record that
        will not be retried. Also raise NeverRuns if the handler is a generator, and any
        non-retriable error of the dead-letter topic or the schema registry.
        """
        try:
            if job.failure is None:
                await self._handle(job)
            if job.failure is not None:
                await self._give_up(job, job.failure)
        except asyncio.CancelledError:
            if job.is_abandoned:
                raise
            return self._back_off(job, "the application has cancelled the record's task")
        except ClientError as error:
            if not is_transient(error) and (
                error is job.failure or not isinstance(error, HandlerError)
            ):
                raise
            return self._back_off(job, str(error))
        return None

    def postponement_s(self, job: Work) -> float:
        """Return how much longer a retry must wait after its backoff, in case there is an outage.

        The result may drop to 0 whenever the handler succeeds for another record.
        """
        wait_s = self._last_attempts.wait_s(job.record[:3], job.attempts, self.retry.attempts)
        left_s = job.failed_at + wait_s - asyncio.get_running_loop().time()
        return left_s if job.failure is None and left_s > _TIMER_RESOLUTION_S else 0.0

    def _back_off(self, job: Work, reason: str) -> float:
        retry = self.retry
        job.backoff = job.backoff or Backoff(self._random, retry.backoff_ms, retry.backoff_max_ms)
        job.obstacle, delay_s = reason, job.backoff.next_delay_s()
        self._retried.value += 1
        logger.warning("retrying the record in %.1f s: %s", delay_s, reason)
        return delay_s

    async def _handle(self, job: Work) -> None:
        """Deserialize a record and pass it to the application's handler.

        If the handler fails and the retry policy allows another attempt, raise HandlerError. If it
        allows none, or the record cannot be deserialized, store the error in `job.failure` instead.
        """
        record = job.record
        try:
            if (deserializer := self.deserializer) is not None:
                if deserializer.needs_preparation:
                    await deserializer.prepare(record.topic, [record])
                key, value = deserializer.deserialize(record)
                record = record._replace(key=key, value=value)
            await self._gate.enter()
            job.attempts += 1
            began = self._last_attempts.note_call()
            await self._call_handler(job, record)
            self._last_attempts.note_success(began)
        except DeserializationError as error:
            job.failure = error
            with contextlib.suppress(DeserializationError), self._span(job, job.record):
                raise  # Raise inside the span so that the tracer records the error.
        except HandlerError as error:
            if self.retry.allows(job.attempts, error.__cause__):
                job.failed_at = asyncio.get_running_loop().time()
                self._last_attempts.note_failure(record[:3], began)
                raise
            job.failure = error
        if job.attempts > 1:
            self._last_attempts.forget(record[:3])

    @contextlib.contextmanager
    def _traced(
        self, tracer: Tracer, job: Work, record: ConsumerRecord[Any, Any]
    ) -> Iterator[None]:
        with tracer.process(record):
            job.trace = copy_context()
            yield

    def _span(
        self, job: Work, record: ConsumerRecord[Any, Any]
    ) -> contextlib.AbstractContextManager[None]:
        tracer = self.tracer
        return contextlib.nullcontext() if tracer is None else self._traced(tracer, job, record)

    async def _call_handler(self, job: Work, record: ConsumerRecord[Any, Any]) -> None:
        now = asyncio.get_running_loop().time
        began = now()
        if self.timeout_ms is not None:
            job.allowed_until = began + self.timeout_ms / 1000
        try:
            with self._span(job, record):
                await self._call_in_time(job, record)
        except NeverRuns:
            raise
        except (Exception, asyncio.CancelledError) as error:
            # `Task.cancelling` cannot identify the source of a cancellation. A handler's own
            # timeout can leave the count raised.
            if job.is_abandoned:
                raise asyncio.CancelledError from error
            job.allowed_until = began
            raise HandlerError(job.record, job.attempts, error) from error
        self._handled.value += 1
        self._latency.record(now() - began)

    async def _call_in_time(self, job: Work, record: ConsumerRecord[Any, Any]) -> None:
        """Call the application's record handler, and raise TimeoutError after `handler_timeout_ms`.

        The error is raised even if the handler suppresses or re-raises the cancellation.
        """
        if self.timeout_ms is None:
            await complete_call(self.handler(record))
            return
        timeout_s, call = self.timeout_ms / 1000, None
        timeout = asyncio.timeout(timeout_s)
        try:
            async with timeout:
                call = self.handler(record)
                await complete_call(call)
        except TimeoutError:
            if isinstance(call, ThreadCall) and not call.ended.done():
                now = asyncio.get_running_loop().time()
                job.overdue_call = (call, now + _TIMEOUTS_FOR_THREAD * timeout_s)
            raise
        except asyncio.CancelledError:
            if not timeout.expired():
                raise
        if timeout.expired():
            raise TimeoutError(f"the handler took more than {self.timeout_ms:g} ms")

    async def _give_up(self, job: Work, failure: ClientError) -> None:
        # If the application is cancelling all its tasks, the record is not at fault. Yielding lets
        # `Service.run` notice the cancellation and abandon the job.
        await yield_to_loop()
        if self.dead_letters is None:
            failure.add_note("Pass dead_letter_topic= to set such records aside and continue.")
            raise failure
        cause = failure.__cause__ or failure
        job.obstacle = (
            "the record has failed, and its dead letter is not written to "
            f"{self.dead_letters.topic} yet"
        )
        await self.dead_letters.send(job.record, job.attempts, cause, job.trace or copy_context())
        self._dead.value += 1
        logger.error(
            "the record was moved to %s after a failure: %s",
            self.dead_letters.topic,
            failure,
            exc_info=cause,
        )
