"""Tracks the records that a share consumer has acquired until the application acknowledges them.

This module does no I/O. Times are event loop times in seconds.
"""

from collections import deque
from collections.abc import Container, Iterable, Iterator
from dataclasses import dataclass
from math import inf
from typing import Any, Final

from minikafka_client.fetched import ConsumerRecord
from minikafka_client.share.batches import AcknowledgeType
from minikafka_client.share.locks import Lock, Locks
from minikafka_client.share.record import SharePartition, ShareRecord

_SUPERSEDED_AT_MOST: Final = 1000


@dataclass(slots=True, eq=False)
class Held:
    """A record that the share consumer has acquired and has not acknowledged yet."""

    record: ShareRecord
    locks: Locks
    lock: Lock
    keep_until: float

    def keep(self, until: float) -> None:
        """Set the time until which the record's lock is renewed."""
        self.keep_until = self.lock.renew_until = until

    def abandon(self) -> None:
        """Stop renewing the record's lock."""
        self.keep(-inf)


class Holdings:
    """The records that a share consumer has acquired but not acknowledged, in order of arrival.

    If the broker redelivers a record that the application still holds, the application normally
    does not receive it again.
    """

    def __init__(self, member_id: str, max_hold_s: float) -> None:
        self._member_id = member_id
        self._max_hold_s = max_hold_s
        self._held: dict[tuple[Any, ...], Held] = {}
        self._waiting: deque[Held] = deque()
        self._superseded: dict[tuple[Any, ...], Held] = {}
        """The unacknowledged records whose offset has been delivered again. They are kept only so
        that a late acknowledgement is reported as failed.
        """

    def __len__(self) -> int:
        return len(self._held)

    @property
    def has_waiting(self) -> bool:
        """Whether acquired records are waiting to be returned to the application."""
        return bool(self._waiting)

    @property
    def waiting(self) -> Iterator[Held]:
        """The records that `hand_out` would consider, in its order."""
        return iter(self._waiting)

    @property
    def unread(self) -> list[ShareRecord]:
        """The records whose latest delivery has not been returned to the application."""
        return [each.record for each in self._waiting if self._held.get(each.record[:3]) is each]

    def add(
        self,
        locks: Locks,
        partition: SharePartition,
        records: Iterable[ShareRecord],
        fetch_number: int,
        now: float,
        last_delivery: float,
    ) -> None:
        """Start tracking records that the share consumer has just acquired from a broker.

        If the consumer still holds one of the records from an earlier fetch and is still renewing
        its lock, that record gets the new lock and is not returned to the application a second
        time, unless its delivery count has reached `last_delivery`.
        """
        delivery = (self._member_id, fetch_number)
        for record in records:
            lock = locks.grant(partition, record.offset, fetch_number, now)
            if (held := self._held.get(key := record[:3])) is not None:
                held.lock.ends = -inf
                if record.delivery_count < last_delivery and _continues(
                    held, partition, record, now
                ):
                    lock.is_waiting, lock.renew_until = held.lock.is_waiting, held.keep_until
                    held.locks, held.lock = locks, lock
                    held.record.delivery_count = record.delivery_count
                    continue
                self._supersede(held)
            record._delivery = delivery
            lock.is_waiting, lock.renew_until = True, now + self._max_hold_s
            held = self._held[key] = Held(record, locks, lock, lock.renew_until)
            self._waiting.append(held)

    def _supersede(self, held: Held) -> None:
        self._superseded[held.record[:3], held.record._delivery] = held
        if len(self._superseded) > _SUPERSEDED_AT_MOST:
            del self._superseded[next(iter(self._superseded))]

    def hand_out(self, now: float) -> Held | None:
        """Return the oldest acquired record that the application has not received yet, or None.

        Records with expired locks are dropped, because another member may have acquired them.
        """
        while self._waiting:
            if self._waiting[0].lock.ends > now:
                return self.take_first(now)
            self._remove(self._waiting.popleft())
        return None

    def take_first(self, now: float) -> Held:
        """Note that the application has the first waiting record, and return that record."""
        held = self._waiting.popleft()
        held.lock.is_waiting = False
        if held.keep_until > now:
            held.keep(now + self._max_hold_s)
        return held

    def put_back(self, held: Held) -> None:
        """Put back a record that did not reach the application, so that the next read returns it
        first.
        """
        held.lock.is_waiting = True
        self._waiting.appendleft(held)

    def release_unsubscribed(self, topics: Container[str], now: float) -> None:
        """Release the waiting records that belong to none of `topics`."""
        waiting, self._waiting = self._waiting, deque()
        for held in waiting:
            if held.record.topic in topics:
                self._waiting.append(held)
            else:
                self.acknowledge(held, AcknowledgeType.RELEASE, now)

    def find(self, record: ConsumerRecord[Any, Any]) -> Held | None:
        """Return the entry that tracks the delivery from which `record` came, or None if that
        delivery is no longer tracked.

        If the application has constructed `record` itself, return the entry for the latest delivery
        of its offset.
        """
        held, delivery = self._held.get(key := record[:3]), getattr(record, "_delivery", None)
        if delivery is None or (held is not None and held.record._delivery == delivery):
            return held
        return self._superseded.get((key, delivery))

    def acknowledge(self, held: Held, kind: AcknowledgeType, now: float) -> bool:
        """Queue an acknowledgement for a record, and stop tracking the record.

        Return False, and queue nothing, if the record's lock has ended.
        """
        if in_time := held.lock.ends > now:
            held.locks.acknowledge(held.lock, kind, now)
        self._remove(held)
        return in_time

    def _remove(self, held: Held) -> None:
        if self._held.get(key := held.record[:3]) is held:
            del self._held[key]
        else:
            self._superseded.pop((key, held.record._delivery), None)


def _continues(held: Held, partition: SharePartition, record: ShareRecord, now: float) -> bool:
    return (
        held.lock.partition == partition  # A recreated topic has another id.
        # After a truncation, another record can have this offset. Either may be a placeholder.
        and held.record._fingerprint() == record._fingerprint()
        and held.keep_until > now
    )
