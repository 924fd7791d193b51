"""The records that a worker holds, their locks, and what it has yet to tell their leaders.

No I/O; times are loop time in seconds. A lock belongs to a share session and is lost with it.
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
    """A partition as requests name it, and as people do."""

    topic_id: UUID
    place: TopicPartition


Acknowledgements: TypeAlias = dict[SharePartition, dict[int, AcknowledgeType]]


@dataclass(slots=True, eq=False)
class Held:
    """A record that is acquired and not acknowledged."""

    record: ShareRecord
    partition: SharePartition
    locks: Locks
    renew_until: float


class Locks:
    """Those of one share session. `on_pending` is called when there is something new to send."""

    def __init__(self, on_pending: Callable[[], None]) -> None:
        self.pending: Acknowledgements = {}
        self.duration_s = inf
        """As the last response told."""
        self.renewal_due = inf
        self._on_pending = on_pending
        self._ends: dict[Held, float] = {}

    def __len__(self) -> int:
        return len(self._ends)

    def is_locked(self, held: Held, now: float) -> bool:
        """As far as the worker can know."""
        return self._ends.get(held, now) > now

    def lock(self, held: Held, now: float) -> None:
        """The leader has given or renewed it."""
        self._ends[held] = now + self.duration_s
        self.renewal_due = min(self.renewal_due, now + self.duration_s / 3)

    def unlock(self, held: Held) -> None:
        """Forget the lock, if there is one."""
        self._ends.pop(held, None)

    def lose_all(self) -> None:
        """The session has ended."""
        self._ends.clear()
        self.renewal_due = inf

    def tell(self, partition: SharePartition, offset: int, kind: AcknowledgeType) -> None:
        """Note an acknowledgement for the next request."""
        if not self.pending:
            self._on_pending()
        self.pending.setdefault(partition, {})[offset] = kind

    def take_pending(self) -> Acknowledgements:
        """All that was told since the last call."""
        taken, self.pending = self.pending, {}
        return taken

    def take_renewals(self, now: float) -> list[Held]:
        """All locks that may be renewed, so that they fall due together from then on."""
        self.renewal_due = inf
        return [held for held, end in self._ends.items() if min(end, held.renew_until) > now]


class Holdings:
    """All that a worker holds, at whichever leader, in the order in which it came."""

    def __init__(self, max_hold_s: float) -> None:
        self._max_hold_s = max_hold_s
        self._held: dict[tuple[Any, ...], Held] = {}
        self._waiting: deque[Held] = deque()

    def __len__(self) -> int:
        return len(self._held)

    @property
    def has_waiting(self) -> bool:
        """Whether `hand_out` may return a record."""
        return bool(self._waiting)

    def add(
        self, locks: Locks, partition: SharePartition, records: Iterable[ShareRecord], now: float
    ) -> None:
        """A record that comes again while it is worked on gets the new lock, not a second turn."""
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
        """The oldest record that waits. Those whose locks have ended are another's by now."""
        while self._waiting:
            held = self._waiting.popleft()
            if held.locks.is_locked(held, now):
                if held.renew_until > now:
                    held.renew_until = now + self._max_hold_s
                return held
            self._remove(held)
        return None

    def put_back(self, held: Held) -> None:
        """Undo `hand_out`."""
        self._waiting.appendleft(held)

    def find(self, record: ConsumerRecord[Any, Any]) -> Held | None:
        """None once it is acknowledged."""
        return self._held.get(record[:3])

    def acknowledge(self, held: Held, kind: AcknowledgeType, now: float) -> bool:
        """False if it is too late. The leader would then refuse the others of the request too."""
        if in_time := held.locks.is_locked(held, now):
            held.locks.tell(held.partition, held.record.offset, kind)
        self._remove(held)
        return in_time

    def _remove(self, held: Held) -> None:
        held.locks.unlock(held)
        if self._held.get(key := held.record[:3]) is held:
            del self._held[key]
