"""Tracks the records that the application is still processing.

A task that receives a record or a batch holds a *lease* on it. The lease is finished when that task
reads again or commits the records. If the task fails or is cancelled, the records are delivered
again. If the task returns, the records are assumed to have passed to its caller (`asyncio.wait_for`
reads in a separate task), and the next read by any task finishes the lease. Auto commit never
commits past an unfinished lease.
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

# Tasks that the lease holder starts inherit this token. Storing the lease itself would keep its
# batch in memory.
_TOKEN: Final[ContextVar[object]] = ContextVar("lease_token", default=None)


@dataclass(slots=True, eq=False)
class Lease:
    """A record of which offsets a task is processing: `count` offsets of `batch`, from `offset` on.

    An `async for` loop reuses one lease for consecutive records of a batch.
    """

    task: Task
    state: PartitionState
    version: int
    batch: FetchedBatch
    offset: int
    count: int
    since: float
    token: object
    interrupted: bool = False
    """Whether the `async for` loop must recheck the consumer's state before it returns the next
    record.
    """
    loop_left: bool = False
    """Whether the task that holds this lease has left its `async for` loop. A rebalance then does
    not wait for the task to finish the leased records.
    """
    unreadable: bool = False
    """Whether the consumer has raised DeserializationError for the leased record. Such a record
    must not be delivered again.
    """
    reported_overdue: bool = False


class Leases:
    """Tracks the records that each task is processing. A task holds at most one such lease."""

    def __init__(self, redeliver: Callable[[PartitionState, FetchedBatch], None]) -> None:
        self._redeliver = redeliver
        self._by_task: dict[Task, Lease] = {}
        self._changed = asyncio.Event()

    def grant(self, state: PartitionState, offset: int, count: int, now: float) -> Lease:
        """Record that the running task is processing a part of the partition's current batch."""
        task = asyncio.current_task()
        assert task is not None, "a consumer must be read from an asyncio task"
        assert state.current is not None, (
            "the partition must have a current batch before its records are leased"
        )
        state.was_read = state.has_unsent_input = True
        lease = Lease(task, state, state.version, state.current, offset, count, now, object())
        _TOKEN.set(lease.token)
        self._by_task[task] = lease
        task.add_done_callback(self._task_ended)
        return lease

    def finish(self, lease: Lease) -> None:
        """Mark a lease as finished. Do nothing if it is already finished."""
        if self._by_task.get(lease.task) is lease:
            del self._by_task[lease.task]
            lease.task.remove_done_callback(self._task_ended)
            lease.interrupted = True
            self._changed.set()

    def finish_previous(self) -> None:
        """Mark earlier records as processed, because the running task is reading again.

        This finishes the leases of the running task, of the task that started it, and of tasks that
        have returned.
        """
        current, token = asyncio.current_task(), _TOKEN.get()
        for task, lease in list(self._by_task.items()):
            if task.done():
                self._task_ended(task)
            if task is current or lease.token is token or task.done():
                self.finish(lease)

    def finish_below(self, state: PartitionState, offset: int) -> None:
        """Mark leased records as processed if they all lie below a committed offset."""
        for lease in self.on(state):
            if lease.offset + lease.count <= offset:
                self.finish(lease)

    def give_back(self, lease: Lease) -> None:
        """Return the leased records to the buffer, so that they are delivered again."""
        if lease in self.on(lease.state):
            self._redeliver(lease.state, lease.batch.part(lease.offset, lease.offset + lease.count))
        self.finish(lease)

    def leave_loop(self, lease: Lease) -> None:
        """Note that the task that holds a lease has left its `async for` loop.

        The task may have left the loop through `break`, `return` or an exception.
        """
        lease.loop_left = True
        self._changed.set()

    def stop_waiting_for_caller(self) -> None:
        """Stop waiting for the running task's records, because the task is closing the consumer."""
        if (lease := self.of(asyncio.current_task())) is not None:
            self.leave_loop(lease)

    def interrupt(self) -> None:
        """Make every `async for` loop recheck the consumer's state before its next record."""
        for lease in self._by_task.values():
            lease.interrupted = True

    def clear(self) -> None:
        """Finish all leases, so that tasks that outlive the consumer do not keep it alive."""
        for lease in list(self._by_task.values()):
            self.finish(lease)

    def of(self, task: Task | None) -> Lease | None:
        """Return the lease that a task holds, or None."""
        return None if task is None else self._by_task.get(task)

    def on(self, state: PartitionState) -> list[Lease]:
        """Return the unfinished leases that were granted on a partition since its last seek."""
        return [
            lease
            for lease in self._by_task.values()
            if lease.state is state and lease.version == state.version
        ]

    def finished_offset(self, state: PartitionState, committer: Task | None = None) -> int:
        """Return the offset below which all records of a partition have been processed.

        `committer` is the task that is committing, if any. If it is given, the records that it
        holds count as processed, and so do the records of tasks that have returned.
        """
        offset = state.position
        for lease in self.on(state):
            if committer is None or not (lease.task is committer or _has_returned(lease.task)):
                offset = min(offset, lease.offset)
        return offset

    async def drain(self, states: Collection[PartitionState], timeout_s: float) -> None:
        """Wait up to `timeout_s` for the tasks that are processing records of these partitions."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while any(
                    lease.state in states and not (lease.loop_left or task.done())
                    for task, lease in self._by_task.items()
                ):
                    self._changed.clear()
                    await self._changed.wait()

    def oldest_age_s(self, now: float) -> float:
        """Return the age of the oldest lease in seconds, or 0 if there is none."""
        return max((now - lease.since for lease in [*self._by_task.values()]), default=0.0)

    def log_overdue(self, now: float, limit_s: float) -> None:
        """Log one warning for each lease that has been held for longer than `limit_s`."""
        for lease in self._by_task.values():
            if now - lease.since > limit_s and not lease.reported_overdue:
                lease.reported_overdue = True
                logger.warning(
                    "%s-%d at offset %d has been held by task %s for %.0f s; "
                    "it is not committed until that task reads again or calls commit()",
                    *lease.state.topic_partition,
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
            # Once the exception has been retrieved, asyncio no longer logs it, so it is logged
            # here.
            logger.warning(
                "task %s failed with %s-%d at offset %d unfinished; the record will be delivered "
                "again",
                task.get_name(),
                *lease.state.topic_partition,
                lease.offset,
                exc_info=task.exception(),
            )
        self.give_back(lease)


def _has_returned(task: Task) -> bool:
    return task.done() and not task.cancelled() and task.exception() is None
