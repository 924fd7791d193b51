"""Keeps a `ShareService` from wasting the delivery attempts of its records.

A share group delivers each record only a limited number of times. If the process crashes, every
record that it holds loses one delivery. If the handler fails for every record, for example because
its database is down, each failure uses up a delivery too.

A failed record is released after its backoff. Retrying it in the same worker would save deliveries,
but keep the record from workers that can handle it.

A worker learns a record's count only after acquiring it. It writes a dead letter before it starts
any further handler, because a crash in the last delivery would lose the record. Records that may
have crashed a worker run in turn, because releasing one would use up a delivery.

This module does no I/O, and times are in seconds.
"""

from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from typing import Final, NamedTuple

from minikafka_client.service.processor import Retry
from minikafka_client.share import ShareRecord
from minikafka_client.share.unread import LOWEST_DELIVERY_LIMIT

_DEFAULT_LIMIT: Final = 5
_RELEASES_AT_MOST: Final = 4096
_SINGLE_READS: Final = 32
"""For how many reads a worker asks for one record after it has started or has met a suspect."""

_STRETCH: Final = 10


@dataclass(frozen=True)
class DeliveryBudget:
    """How many times a share group delivers a record (`limit`), and how many times the service may
    call its handler for the record (`attempts`).
    """

    limit: int
    attempts: int
    has_dead_letters: bool

    @classmethod
    def of(cls, limit: int | None, retry: Retry, *, has_dead_letters: bool) -> DeliveryBudget:
        """Compute the number of handler attempts from the group's delivery limit and the retry
        policy.

        With a dead-letter topic, the last delivery is reserved for writing the record to that
        topic. If `limit` is None, it is assumed to equal `retry.attempts`, or Kafka's default if
        that is not set.
        """
        limit = limit or max(LOWEST_DELIVERY_LIMIT, retry.attempts or _DEFAULT_LIMIT)
        attempts = min(limit - has_dead_letters, retry.attempts or limit)
        return cls(limit, attempts, has_dead_letters)

    @property
    def last_call(self) -> int:
        """The highest delivery count at which a record can still be passed to the handler.

        Without a dead-letter topic this is the group's limit, because a record can be delivered
        again after a crash even if its attempts are used up.
        """
        return self.attempts if self.has_dead_letters else self.limit

    def is_exhausted(self, record: ShareRecord) -> bool:
        """Return whether the record has used up its handler attempts, and must go straight to the
        dead-letter topic.
        """
        return self.has_dead_letters and record.delivery_count > self.attempts

    def is_last(self, record: ShareRecord) -> bool:
        """Return whether the broker will archive the record instead of delivering it again."""
        return record.delivery_count >= self.limit


class Stage(NamedTuple):
    """A set of records whose handlers are started together. If `is_exclusive` is true, no further
    handler is started until these have finished.
    """

    records: list[ShareRecord]
    is_exclusive: bool


class Isolation:
    """Isolates records that may crash the process, so that other records do not lose their delivery
    attempts in the same crashes.

    A record is a *suspect* if it has at most two handler attempts left and this service does not
    know why its previous delivery failed. Suspects are started one at a time.
    """

    def __init__(self) -> None:
        self._released: dict[Hashable, int] = {}
        self._single_reads = _SINGLE_READS

    def note_release(self, record: ShareRecord) -> None:
        """Remember that this service is releasing the record after an ordinary handler failure, so
        that its next delivery is not mistaken for the result of a crash.
        """
        self._released[record[:3]] = record.delivery_count
        if len(self._released) > _RELEASES_AT_MOST:
            del self._released[next(iter(self._released))]

    def reads_singly(self, budget: DeliveryBudget) -> bool:
        """Return whether the next fetch should acquire only one record, so that a crash cannot
        affect others.

        This is the case for a while after startup, and after receiving a record that may have
        crashed a process. It is always the case if records get only two handler attempts, because a
        record would otherwise risk losing both to another record's crashes.
        """
        return self._single_reads > 0 or budget.last_call == 2

    def plan(self, records: Iterable[ShareRecord], budget: DeliveryBudget) -> list[Stage]:
        """Split records that were acquired together into stages, in the order in which they must
        start.

        Records in their last delivery that only need to be written to the dead-letter topic come
        first, because a crash would lose them. Records that may have caused a crash follow one at a
        time, and then all others together.

        The order of the suspected records is reversed with each delivery. A record that was queued
        behind the one that crashed therefore runs first the next time.
        """
        last: list[ShareRecord] = []
        suspects: list[ShareRecord] = []
        others: list[ShareRecord] = []
        for record in records:
            count = record.delivery_count
            is_explained = self._released.pop(record[:3], None) == count - 1
            if budget.is_exhausted(record):
                (last if budget.is_last(record) else others).append(record)
            elif count >= max(2, budget.last_call - 1) and not is_explained:
                suspects.append(record)
            else:
                others.append(record)
        self._single_reads = _SINGLE_READS if last or suspects else max(0, self._single_reads - 1)
        stages = [Stage(last, True)]
        for count in sorted({each.delivery_count for each in suspects}, reverse=True):
            peers = [each for each in suspects if each.delivery_count == count]
            peers.sort(key=lambda each: each[:3], reverse=count % 2 == 0)
            stages += [Stage([each], True) for each in peers]
        return [stage for stage in (*stages, Stage(others, False)) if stage.records]


def stretched_backoff_s(retry: Retry, usual_s: float, slowed_for_s: float) -> float:
    """Return a record's backoff during a slowdown, which grows with the slowdown up to a limit."""
    longest_s = min(retry.backoff_max_ms, _STRETCH**2 * retry.backoff_ms) / 1000
    return max(usual_s, min(longest_s, max(_STRETCH * usual_s, slowed_for_s)))
