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
    """Tracks the record locks and the unsent acknowledgements of one share session.

    The callback `on_pending` is called when an acknowledgement is queued while no others are
    waiting.
    """

    def __init__(self, on_pending: Callable[[], None]) -> None:
        self.pending: Acknowledgements = {}
        self.duration_s = inf
        """The duration of a record's acquisition lock in seconds, as last reported by the
        broker.
        """
        self.renewal_due = inf
        self._on_pending = on_pending
        self._ends: dict[Held, float] = {}

    def __len__(self) -> int:
        return len(self._ends)

    def is_locked(self, held: Held, now: float) -> bool:
        """Return whether the acquisition lock on a record is still valid, as far as the client
        knows.
        """
        return self._ends.get(held, now) > now

    def lock(self, held: Held, now: float) -> None:
        """Note that the broker has just granted or renewed the acquisition lock on a record."""
        self._ends[held] = now + self.duration_s
        self.renewal_due = min(self.renewal_due, now + self.duration_s / 3)

    def unlock(self, held: Held) -> None:
        self._ends.pop(held, None)

    def lose_all(self) -> None:
        """Forget all record locks, because the share session that held them has ended."""
        self._ends.clear()
        self.renewal_due = inf

    def add_acknowledgement(
        self, partition: SharePartition, offset: int, kind: AcknowledgeType
    ) -> None:
        """Queue the acknowledgement of an offset for the share session's next request."""
        if not self.pending:
            self._on_pending()
        self.pending.setdefault(partition, {})[offset] = kind

    def take_pending(self) -> Acknowledgements:
        taken, self.pending = self.pending, {}
        return taken

    def take_renewals(self, now: float) -> list[Held]:
        """Return all acquired records whose locks can still be renewed, and clear the renewal
        deadline.

        Locks that do not need renewing yet are included, so that all locks expire at the same time
        afterwards.
        """
        self.renewal_due = inf
        return [held for held, end in self._ends.items() if min(end, held.renew_until) > now]


class Holdings:
    """The records that a share consumer has acquired but not acknowledged, in order of arrival."""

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
        """Start tracking records that the share consumer has just acquired from a broker.

        If the consumer still holds one of the records from an earlier fetch and is still renewing
        its lock, that record gets the new lock and is not returned to the application a second
        time.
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
        """Put back a record that did not reach the application, so that the next read returns it
        first.
        """
        self._waiting.appendleft(held)

    def find(self, record: ConsumerRecord[Any, Any]) -> Held | None:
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
