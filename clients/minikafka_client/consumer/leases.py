"""Which records the application is still working on.

A task that is given a record or a batch holds a lease on it. The lease is finished when that task
reads again or commits it. If the task fails or is cancelled instead, the records are delivered
again. If it returns, they have gone to its caller (`asyncio.wait_for` reads in a task of its own),
and the next read of any task finishes them. No automatic commit passes an unfinished lease.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable, Collection
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, Final

from minikafka_client.consumer.partition_state import PartitionState
from minikafka_client.fetched import FetchedBatch

logger = logging.getLogger(__name__)

Task = asyncio.Task[Any]

# Inherited by the tasks that the holder starts. Not the lease itself, which would keep its batch.
_TOKEN: Final[ContextVar[object]] = ContextVar("lease_token", default=None)


@dataclass(slots=True, eq=False)
class Lease:
    """`count` offsets of `batch` from `offset` on. `async for` moves one lease along a batch."""

    task: Task
    state: PartitionState
    version: int
    batch: FetchedBatch
    offset: int
    count: int
    since: float
    token: object
    interrupted: bool = False
    """The loop must not move the lease on, but ask the reader what comes next."""
    loop_left: bool = False
    """Its `async for` has ended, so a rebalance does not wait for it."""
    unreadable: bool = False
    """The record was raised as a DeserializationError, and is not delivered again."""
    reported_overdue: bool = False


class Leases:
    """The unfinished leases, at most one per task."""

    def __init__(self, redeliver: Callable[[PartitionState, FetchedBatch], None]) -> None:
        self._redeliver = redeliver
        self._by_task: dict[Task, Lease] = {}
        self._changed = asyncio.Event()

    def grant(self, state: PartitionState, offset: int, count: int, now: float) -> Lease:
        """Lease part of the partition's current batch to the running task."""
        task = asyncio.current_task()
        assert task is not None, "a consumer is read by tasks"
        assert state.current is not None, "records come from a batch"
        state.was_read = state.has_unsent_input = True
        lease = Lease(task, state, state.version, state.current, offset, count, now, object())
        _TOKEN.set(lease.token)
        self._by_task[task] = lease
        task.add_done_callback(self._task_ended)
        return lease

    def finish(self, lease: Lease) -> None:
        """End a lease, unless it has ended."""
        if self._by_task.get(lease.task) is lease:
            del self._by_task[lease.task]
            lease.task.remove_done_callback(self._task_ended)
            lease.interrupted = True
            self._changed.set()

    def finish_previous(self) -> None:
        """The running task reads again, or for the task that has started it since its last read."""
        current, token = asyncio.current_task(), _TOKEN.get()
        for task, lease in list(self._by_task.items()):
            if task.done():
                self._task_ended(task)
            if task is current or lease.token is token or task.done():
                self.finish(lease)

    def finish_below(self, state: PartitionState, offset: int) -> None:
        """An offset was committed."""
        for lease in self.on(state):
            if lease.offset + lease.count <= offset:
                self.finish(lease)

    def give_back(self, lease: Lease) -> None:
        """Deliver the records again."""
        if lease in self.on(lease.state):
            self._redeliver(lease.state, lease.batch.part(lease.offset, lease.offset + lease.count))
        self.finish(lease)

    def leave_loop(self, lease: Lease) -> None:
        """The `async for` of this lease has ended by `break`, `return` or an exception."""
        lease.loop_left = True
        self._changed.set()

    def stop_waiting_for_caller(self) -> None:
        """The running task is closing the consumer, and so will not read again."""
        if (lease := self.of(asyncio.current_task())) is not None:
            self.leave_loop(lease)

    def interrupt(self) -> None:
        """Make every loop look at the consumer's state before its next record."""
        for lease in self._by_task.values():
            lease.interrupted = True

    def clear(self) -> None:
        """Let go of all tasks, which may outlive the consumer."""
        for lease in list(self._by_task.values()):
            self.finish(lease)

    def of(self, task: Task | None) -> Lease | None:
        """The lease that a task holds."""
        return None if task is None else self._by_task.get(task)

    def on(self, state: PartitionState) -> list[Lease]:
        """The leases on a partition since its last seek."""
        return [
            lease
            for lease in self._by_task.values()
            if lease.state is state and lease.version == state.version
        ]

    def finished_offset(self, state: PartitionState, committer: Task | None = None) -> int:
        """The offset below which all is finished. A `committer` vouches for its own records."""
        offset = state.position
        for lease in self.on(state):
            if committer is None or not (lease.task is committer or _has_returned(lease.task)):
                offset = min(offset, lease.offset)
        return offset

    async def drain(self, states: Collection[PartitionState], timeout_s: float) -> None:
        """Give the tasks that work on these partitions time to finish."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while any(
                    lease.state in states and not (lease.loop_left or task.done())
                    for task, lease in self._by_task.items()
                ):
                    self._changed.clear()
                    await self._changed.wait()

    def oldest_age_s(self, now: float) -> float:
        """For how long the oldest lease has been held; 0 if there is none."""
        return max((now - lease.since for lease in [*self._by_task.values()]), default=0.0)

    def log_overdue(self, now: float, limit_s: float) -> None:
        """Warn once of each lease that is held for longer than the limit."""
        for lease in self._by_task.values():
            if now - lease.since > limit_s and not lease.reported_overdue:
                lease.reported_overdue = True
                logger.warning(
                    "%s-%d at offset %d has been with task %s for %.0f s; "
                    "it is not committed until that task reads again or calls commit()",
                    *lease.state.place,
                    lease.offset,
                    lease.task.get_name(),
                    now - lease.since,
                )

    def _task_ended(self, task: Task) -> None:
        self._changed.set()
        lease = self._by_task.get(task)
        if lease is None or lease.unreadable or _has_returned(task):
            return
        if not task.cancelled():
            # Having looked at the exception, we must log it: asyncio no longer does.
            logger.warning(
                "task %s failed with %s-%d at offset %d unfinished, which is delivered again",
                task.get_name(),
                *lease.state.place,
                lease.offset,
                exc_info=task.exception(),
            )
        self.give_back(lease)


def _has_returned(task: Task) -> bool:
    return task.done() and not task.cancelled() and task.exception() is None
