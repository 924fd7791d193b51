"""Runs the handler for several records concurrently, oldest record first.

A job is the work on one record. Before the service gives up a partition, the scheduler drains it,
which means that it finishes the jobs that have started. An offset can be committed only if all
records below it are finished, so draining also runs the older jobs that newer jobs have overtaken.
Otherwise the partition's next owner would repeat the newer jobs.
"""

import asyncio
import contextlib
import logging
from collections.abc import Callable, Collection
from contextvars import copy_context
from heapq import heappop, heappush
from itertools import count
from math import inf
from typing import Final

from minikafka.runtime.tasks import Scope
from minikafka_client.fetched import ConsumerRecord
from minikafka_client.service.processor import RecordProcessor
from minikafka_client.service.window import Job, PartitionWindow

logger = logging.getLogger(__name__)

_UNWIND_S: Final = 0.1
"""How long to wait for a cancelled handler to exit."""


class Scheduler:
    """Runs a service's handler for several records concurrently, and schedules retries.

    A job is the work on one record. A job that waits for a retry or for an overdue thread does not
    count towards `concurrency`. The exceptions of `processor` are passed to `on_failure`.
    `on_progress` is called after each finished job.
    """

    def __init__(
        self,
        concurrency: int,
        processor: RecordProcessor,
        on_progress: Callable[[PartitionWindow], None],
        on_failure: Callable[[str, BaseException], None],
    ) -> None:
        self._concurrency = concurrency
        self._processor = processor
        self._on_progress = on_progress
        # This scope is never closed, so that a handler that ignores cancellation cannot block the
        # shutdown.
        self._scope = Scope("minikafka-service", on_failure)
        self._numbers = count()
        self._ready: list[tuple[int, Job]] = []
        self._running: dict[Job, asyncio.Task[None]] = {}
        self._overdue: dict[Job, bool] = {}
        """The jobs in `_running` that only wait for a thread, and whether each has been moved to
        the dead-letter topic.
        """
        self._retries: dict[Job, tuple[float, asyncio.TimerHandle]] = {}
        self._postponed: dict[Job, None] = {}
        self._probes: dict[PartitionWindow, asyncio.TimerHandle] = {}
        self._changed = asyncio.Event()

    @property
    def in_progress(self) -> list[Job]:
        """The records that the handler is processing or that are waiting for a retry."""
        return [*self._running, *self._retries]

    @property
    def is_saturated(self) -> bool:
        """Whether every handler is busy and has another record waiting for it."""
        return len(self._ready) >= self._concurrency

    async def wait_for_demand(self, timeout_s: float) -> None:
        """Wait up to `timeout_s` until the handlers need more records."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while self.is_saturated:
                    self._changed.clear()
                    await self._changed.wait()

    def start(self) -> None:
        """Capture the caller's context variables, so that every call of the record handler inherits
        them.
        """
        self._scope.context = copy_context()

    def submit(self, window: PartitionWindow, record: ConsumerRecord) -> None:
        """Schedule a consumed record to be passed to the application's handler.

        The handler starts once the records that must be handled before this one are finished and
        the concurrency limit allows it.
        """
        job = Job(number=next(self._numbers), record=record, window=window)
        if window.add(job):
            self._enqueue(job)

    def begin_drain(self, windows: Collection[PartitionWindow], timeout_s: float) -> None:
        """Stop starting new records in the given partitions, before a rebalance or a shutdown.

        Records that are older than one that has already started may still start. `timeout_s` sets
        the deadline for finishing them and for retries.
        """
        deadline = asyncio.get_running_loop().time() + timeout_s
        for window in windows:
            window.stop_after(window.last_started)
            window.drain_deadline = min(window.drain_deadline, deadline)
        self._changed.set()

    async def drain(self, windows: Collection[PartitionWindow], timeout_s: float) -> None:
        """Wait up to `timeout_s` for the handler to finish the started records of the given
        partitions.

        Then cancel the handler calls and the retries that are still outstanding.
        """
        self.begin_drain(windows, timeout_s)
        try:
            with contextlib.suppress(TimeoutError):
                while timeout_s and (busy := [each for each in windows if self._is_busy(each)]):
                    self._changed.clear()
                    async with asyncio.timeout_at(max(each.drain_deadline for each in busy)):
                        await self._changed.wait()
        finally:
            cancelled = self._cancel(windows)
        if cancelled:
            await asyncio.wait(cancelled, timeout=_UNWIND_S)

    def _is_busy(self, window: PartitionWindow) -> bool:
        for job, (due, _) in self._retries.items():
            if job.window is window and due >= window.drain_deadline:
                window.stop_after(job.number - 1)
        return window.has_work or any(job.window is window for job in self._running)

    def _cancel(self, windows: Collection[PartitionWindow]) -> list[asyncio.Task[None]]:
        for window in windows:
            window.stop_after(-1)
            if (timer := self._probes.pop(window, None)) is not None:
                timer.cancel()
        cancelled = []
        for job in [each for each in self.in_progress if each.window in windows]:
            if self._overdue.pop(job, False) and not job.window.is_closed:
                job.window.finish(job)  # Otherwise the next owner would repeat its dead letter.
            else:
                logger.warning(
                    "%s-%d at offset %d is unfinished and will be delivered again", *job.record[:3]
                )
            if job in self._retries:
                self._retries.pop(job)[1].cancel()
                self._postponed.pop(job, None)
            else:
                job.is_abandoned = True
                cancelled.append(self._running.pop(job))
                cancelled[-1].cancel()
        self._start_ready()
        return cancelled

    def _retry_later(self, job: Job, delay_s: float) -> None:
        loop = asyncio.get_running_loop()
        self._retries[job] = (loop.time() + delay_s, loop.call_later(delay_s, self._retry, job))

    def _retry(self, job: Job) -> None:
        """Queue a job whose backoff has passed, unless the outage policy postpones it."""
        self._retries.pop(job)[1].cancel()
        if left_s := self._processor.postponement_s(job):
            self._postponed[job] = None
            self._retry_later(job, left_s)
            self._changed.set()
        else:
            self._postponed.pop(job, None)
            self._enqueue(job)

    def _enqueue(self, job: Job) -> None:
        heappush(self._ready, (job.number, job))
        self._start_ready()

    def _start_ready(self) -> None:
        while self._ready and len(self._running) - len(self._overdue) < self._concurrency:
            number, job = heappop(self._ready)
            window, now = job.window, asyncio.get_running_loop().time()
            if number > window.cutoff:
                continue
            if job.started == inf and not window.admit(job, now):
                heappush(window.held_back, (number, job))
                self._schedule_probe(window)
                continue
            window.last_started = max(window.last_started, number)
            job.started = min(job.started, now)
            self._running[job] = self._scope.spawn(self._run(job), "handler")
        self._changed.set()

    def _release_held_back(self, window: PartitionWindow, now: float) -> None:
        """Queue the records that were held back after repeated handler failures in a partition, as
        far as the partition's `Slowdown` now allows.
        """
        held = window.held_back
        while held and window.admit(held[0][1], now):
            heappush(self._ready, heappop(held))
        if held:
            self._schedule_probe(window)

    def _schedule_probe(self, window: PartitionWindow) -> None:
        if window not in self._probes:
            loop, due = asyncio.get_running_loop(), window.slowdown.next_probe_at
            self._probes[window] = loop.call_at(due, self._probe, window, due)

    def _probe(self, window: PartitionWindow, due: float) -> None:
        del self._probes[window]
        # A timer can fire slightly before it is due.
        self._release_held_back(window, max(due, asyncio.get_running_loop().time()))
        self._start_ready()

    async def _run(self, job: Job) -> None:
        loop, window = asyncio.get_running_loop(), job.window
        is_first = job.backoff is None
        try:
            delay_s = await self._processor.attempt(job)
            if job.is_abandoned:
                return  # The handler suppressed its cancellation, so its work may be incomplete.
            if delay_s is not None and is_first and window.note_first_failure(job, loop.time()):
                logger.warning(
                    "%s-%d: slowing down until a record succeeds, because several have failed",
                    *window.topic_partition,
                )
            if job.overdue_call is not None:
                await self._wait_for_thread(job, is_dead_letter=delay_s is None)
            if delay_s is not None:
                self._retry_later(job, delay_s)
                return
            if (successor := window.finish(job)) is not None:
                heappush(self._ready, (successor.number, successor))
            if window.held_back:
                self._release_held_back(window, loop.time())
            if self._postponed and job.failure is None:
                for postponed in list(self._postponed):
                    self._retry(postponed)
            self._on_progress(window)
        except BaseException:
            window.stop_after(job.number - 1)
            raise
        finally:
            self._running.pop(job, None)
            self._start_ready()

    async def _wait_for_thread(self, job: Job, *, is_dead_letter: bool) -> None:
        """Hold back a job's retry and its successors while its overdue call is still running.

        That call could otherwise overwrite their effects.
        """
        if not job.window.is_ordered(job):
            job.overdue_call = None
            return
        self._overdue[job] = is_dead_letter
        try:
            self._start_ready()
            has_ended = await job.wait_for_thread()
        finally:
            self._overdue.pop(job, None)
        if not has_ended:
            logger.warning(
                "%s-%d at offset %d: the order of records may break, because the service no longer "
                "waits for a handler that is still running long after handler_timeout_ms",
                *job.record[:3],
            )
