"""Tracks a share consumer's acquired records, their locks and their unsent acknowledgements.

This module does no I/O. Times are event loop times in seconds. A lock belongs to a share session
and is lost with that session.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from math import inf
from typing import Any, NamedTuple, TypeAlias
from uuid import UUID

from minikafka_client.fetched import ConsumerRecord, TopicPartition
from minikafka_client.share.batches import AcknowledgeType
from minikafka_client.share.record import ShareRecord


class SharePartition(NamedTuple):
    """A partition with both its topic id, for requests, and its topic name, for messages."""

    topic_id: UUID
    topic_partition: TopicPartition


Acknowledgements: TypeAlias = dict[SharePartition, dict[int, AcknowledgeType]]


@dataclass(slots=True, eq=False)
class Held:
    """A record that the share consumer has acquired and has not acknowledged yet."""

    record: ShareRecord
    partition: SharePartition
    locks: Locks
    renew_until: float


class Locks:
    """The locks and the pending acknowledgements of one share session.

    `on_pending` is called when the first acknowledgement becomes pending.
    """

    def __init__(self, on_pending: Callable[[], None]) -> None:
        self.pending: Acknowledgements = {}
        self.duration_s = inf
        """The lock duration that the broker reported in its last response."""
        self.renewal_due = inf
        self._on_pending = on_pending
        self._ends: dict[Held, float] = {}

    def __len__(self) -> int:
        return len(self._ends)

    def is_locked(self, held: Held, now: float) -> bool:
        """Return whether the record's lock is still valid, as far as the client knows."""
        return self._ends.get(held, now) > now

    def lock(self, held: Held, now: float) -> None:
        """Record that the leader has granted or renewed the record's lock."""
        self._ends[held] = now + self.duration_s
        self.renewal_due = min(self.renewal_due, now + self.duration_s / 3)

    def unlock(self, held: Held) -> None:
        """Stop tracking the record's lock, if it has one."""
        self._ends.pop(held, None)

    def lose_all(self) -> None:
        """Forget all locks, because the session has ended."""
        self._ends.clear()
        self.renewal_due = inf

    def add_acknowledgement(
        self, partition: SharePartition, offset: int, kind: AcknowledgeType
    ) -> None:
        """Queue an acknowledgement for the next request."""
        if not self.pending:
            self._on_pending()
        self.pending.setdefault(partition, {})[offset] = kind

    def take_pending(self) -> Acknowledgements:
        """Remove and return the pending acknowledgements."""
        taken, self.pending = self.pending, {}
        return taken

    def take_renewals(self, now: float) -> list[Held]:
        """Return all records whose locks can still be renewed, and clear the renewal deadline.

        Locks that are not due yet are included, so that all locks are due at the same time
        afterwards.
        """
        self.renewal_due = inf
        return [held for held, end in self._ends.items() if min(end, held.renew_until) > now]


class Holdings:
    """All records that a share consumer holds from any leader, in order of arrival."""

    def __init__(self, max_hold_s: float) -> None:
        self._max_hold_s = max_hold_s
        self._held: dict[tuple[Any, ...], Held] = {}
        self._waiting: deque[Held] = deque()

    def __len__(self) -> int:
        return len(self._held)

    @property
    def has_waiting(self) -> bool:
        """Whether acquired records are waiting to be returned to the application."""
        return bool(self._waiting)

    def add(
        self, locks: Locks, partition: SharePartition, records: Iterable[ShareRecord], now: float
    ) -> None:
        """Add newly acquired records.

        A record that is acquired again while it is being processed gets the new lock, but is not
        returned to the application a second time.
        """
        for record in records:
            held = self._held.get(key := record[:3])
            if held is not None:
                held.locks.unlock(held)
            if held is not None and held.partition == partition and held.renew_until > now:
                held.locks, held.record.delivery_count = locks, record.delivery_count
            else:
                held = self._held[key] = Held(record, partition, locks, now + self._max_hold_s)
                self._waiting.append(held)
            locks.lock(held, now)

    def hand_out(self, now: float) -> Held | None:
        """Return the oldest acquired record that the application has not received yet, or None.

        Records with expired locks are dropped, because another member may have acquired them.
        """
        while self._waiting:
            held = self._waiting.popleft()
            if held.locks.is_locked(held, now):
                if held.renew_until > now:
                    held.renew_until = now + self._max_hold_s
                return held
            self._remove(held)
        return None

    def put_back(self, held: Held) -> None:
        """Put a record from `hand_out` back at the front of the queue."""
        self._waiting.appendleft(held)

    def find(self, record: ConsumerRecord[Any, Any]) -> Held | None:
        """Return the entry of a held record, or None if the record is already acknowledged."""
        return self._held.get(record[:3])

    def acknowledge(self, held: Held, kind: AcknowledgeType, now: float) -> bool:
        """Queue an acknowledgement for a record, and stop tracking the record.

        Return False if the record's lock has expired. The acknowledgement is then not sent, because
        it would make the leader reject other acknowledgements in the same request too.
        """
        if in_time := held.locks.is_locked(held, now):
            held.locks.add_acknowledgement(held.partition, held.record.offset, kind)
        self._remove(held)
        return in_time

    def _remove(self, held: Held) -> None:
        held.locks.unlock(held)
        if self._held.get(key := held.record[:3]) is held:
            del self._held[key]
