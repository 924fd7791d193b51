"""Runs the handler for the records of a share group, and acknowledges each record.

Each delivery of a record is one attempt of the handler. Other failures, such as an unavailable
schema registry or dead-letter topic, are retried while the record stays locked.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable
from contextvars import copy_context
from math import inf
from typing import Final

from minikafka.channel.backoff import Backoff
from minikafka.runtime.entropy import random_source
from minikafka.runtime.tasks import Scope
from minikafka_client.errors import ClientError, DeserializationError, HandlerError
from minikafka_client.service.processor import RecordProcessor
from minikafka_client.service.work import Work
from minikafka_client.share import ShareConsumer, ShareRecord

logger = logging.getLogger(__name__)

_UNWIND_S: Final = 0.1
"""How long to wait for a cancelled handler to exit."""
_FINAL_DEAD_LETTER_TIMEOUT_S: Final = 2.0


class QueueWorkers:
    """Runs the handler for the records of a share group, and tracks the records in progress.

    A record that is waiting for a retry does not count towards `concurrency`. `delivery_limit` is
    the maximum number of times that the group delivers a record. If a record is released after that
    many deliveries, the broker archives it instead of delivering it again.
    """

    def __init__(
        self,
        consumer: ShareConsumer,
        processor: RecordProcessor,
        concurrency: int,
        on_failure: Callable[[str, BaseException], None],
    ) -> None:
        self.delivery_limit = 0
        self._consumer = consumer
        self._processor = processor
        self._concurrency = concurrency
        # This scope is never closed, so that a handler that ignores cancellation cannot block the
        # shutdown.
        self._scope = Scope("minikafka-service", on_failure)
        self._random = random_source()
        self._tasks: dict[Work, asyncio.Task[None]] = {}
        self._backing_off: set[Work] = set()
        self._is_reading = False
        self._changed = asyncio.Event()
        self._draining = asyncio.Event()
        self._drain_deadline = inf

    @property
    def in_progress(self) -> list[Work]:
        """The share group records that the service is still working on.

        They are being handled, are waiting out a retry backoff, or are being written to the
        dead-letter topic.
        """
        return [*self._tasks]

    async def read(self) -> None:
        """Acquire share group records and start a handler task for each, until the consumer stops.

        Records are acquired only while the concurrency limit allows another handler. The consumer's
        retriable errors are logged. Other errors, and any error that has stopped the consumer, are
        raised.
        """
        self._scope.context, self._is_reading = copy_context(), True
        try:
            while (records := await self._next_records()) and self._is_reading:
                for record in records:
                    work = Work(record=record, started=asyncio.get_running_loop().time())
                    self._tasks[work] = self._scope.spawn(self._run(work, record), "handler")
        finally:
            self._is_reading = False
            self._changed.set()

    async def _next_records(self) -> list[ShareRecord]:
        while True:
            while (free := self._concurrency - len(self._tasks) + len(self._backing_off)) <= 0:
                self._changed.clear()
                await self._changed.wait()
            try:
                return await self._consumer.next_batch(max_records=free)
            except ClientError as error:
                if not error.retriable or self._consumer.failure is not None:
                    raise
                logger.warning("continuing to read after a retriable error: %s", error)

    # --- one record

    async def _run(self, work: Work, record: ShareRecord) -> None:
        try:
            acknowledge = await self._decide(work, record)
            if not work.is_abandoned:
                acknowledge(record)
        except asyncio.CancelledError:
            # The application cancelled the task. Without a release, the lock would be renewed
            # forever.
            if not work.is_abandoned:
                self._consumer.release(record)
            raise
        finally:
            self._tasks.pop(work, None)
            self._backing_off.discard(work)
            self._changed.set()

    async def _decide(self, work: Work, record: ShareRecord) -> Callable[[ShareRecord], None]:
        consumer, retry = self._consumer, self._processor.retry
        work.backoff = Backoff(self._random, retry.backoff_ms, retry.backoff_max_ms)
        for _ in range(record.delivery_count - 1):
            work.backoff.next_delay_s()
        while True:
            if work.failure is None:
                work.attempts = record.delivery_count - 1
            attempts = work.attempts
            try:
                delay_s = await self._processor.attempt(work)
            # These errors are raised only if there is no dead-letter topic.
            except (HandlerError, DeserializationError) as failure:
                logger.error("the record was rejected: %s", failure, exc_info=failure.__cause__)
                return consumer.reject
            if delay_s is None:
                return consumer.accept if work.failure is None else consumer.reject
            if work.failure is not None or work.attempts == attempts:
                await asyncio.sleep(delay_s)
                continue
            await self._back_off(work, delay_s)
            # The count may have risen during the backoff, if the lock was lost and acquired again.
            if record.delivery_count < self.delivery_limit:
                return consumer.release

    async def _back_off(self, work: Work, delay_s: float) -> None:
        """Wait out the retry backoff of a failed record, or less if the service is shutting down.

        The wait comes before the record is released, because the broker redelivers a released
        record immediately.
        """
        self._backing_off.add(work)
        self._changed.set()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(delay_s):
                await self._draining.wait()
        self._backing_off.discard(work)

    # --- shutdown

    def begin_drain(self, timeout_s: float) -> None:
        """Stop acquiring records, but still handle those that are already acquired.

        Releasing such a record without handling it would waste one of its limited delivery
        attempts.
        """
        self._consumer.stop(drain=True)
        deadline = asyncio.get_running_loop().time() + timeout_s
        self._drain_deadline = min(self._drain_deadline, deadline)
        self._draining.set()
        self._changed.set()

    async def drain(self, timeout_s: float) -> None:
        """Wait up to `timeout_s` for the running record handlers, and then cancel the rest.

        The records of the cancelled handlers are released when the share consumer is closed.
        """
        self.begin_drain(timeout_s)
        with contextlib.suppress(TimeoutError):
            while timeout_s and (self._tasks or self._is_reading):
                self._changed.clear()
                async with asyncio.timeout_at(self._drain_deadline):
                    await self._changed.wait()
        self._is_reading = False
        unfinished, self._tasks = self._tasks, {}
        for work, task in unfinished.items():
            work.is_abandoned = True
            task.cancel()
        if unfinished:
            await asyncio.wait(unfinished.values(), timeout=_UNWIND_S)
            await asyncio.gather(*map(self._abandon, unfinished))

    async def _abandon(self, work: Work) -> None:
        """Log a record that is still unfinished when the service stops.

        If the broker will not deliver the record again, also write it to the dead-letter topic, if
        there is one.
        """
        record, dead_letters = work.record, self._processor.dead_letters
        assert isinstance(record, ShareRecord), (
            "a record from a share consumer must be a ShareRecord"
        )
        where = "{}-{} at offset {}".format(*record[:3])
        if record.delivery_count < self.delivery_limit:
            logger.warning("%s is unfinished and will be delivered again", where)
            return
        cause: BaseException = work.failure or TimeoutError(
            "the service stopped before the handler finished"
        )
        if dead_letters is not None:
            try:
                async with asyncio.timeout(_FINAL_DEAD_LETTER_TIMEOUT_S):
                    trace = work.trace or copy_context()
                    await dead_letters.send(record, record.delivery_count, cause, trace)
            except (ClientError, TimeoutError) as error:
                cause = error
            else:
                logger.error(
                    "a record was moved to %s: %s was not finished in its last allowed delivery",
                    dead_letters.topic,
                    where,
                )
                return
        logger.error(
            "%s was not finished in its last allowed delivery, and is lost: %r", where, cause
        )
