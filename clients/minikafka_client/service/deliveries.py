"""Decides how a `ShareService` spends the limited deliveries of its records (ADR 52).

A crash costs a delivery of every record that the worker holds, and so does each failed attempt in
an outage. This module does no I/O, and times are in seconds.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from typing import Final, NamedTuple

from minikafka_client.service.processor import Retry
from minikafka_client.share import ShareRecord

_DEFAULT_LIMIT: Final = 5
_LOWEST_LIMIT: Final = 2
_RELEASES_AT_MOST: Final = 4096
_SINGLE_READS: Final = 32
"""For how many reads a worker asks for one record after it has started or has met a suspect."""

_OUTAGE_AFTER_FAILURES: Final = 5
_STRETCH: Final = 10
_PROBE_INTERVAL_S: Final = 2.0
_PROBES_AT_MOST: Final = 8
_RETRIES_AT_LEAST: Final = 32


@dataclass(frozen=True)
class DeliveryBudget:
    """The group's delivery limit, and how many of those deliveries may call the handler."""

    limit: int
    attempts: int
    has_dead_letters: bool

    @classmethod
    def of(cls, limit: int | None, retry: Retry, *, has_dead_letters: bool) -> DeliveryBudget:
        """Reserve the last delivery for the dead letter, if there is a dead-letter topic.

        If the limit is unknown, assume the number of attempts in `retry`, or else Kafka's default.
        """
        limit = limit or max(_LOWEST_LIMIT, retry.attempts or _DEFAULT_LIMIT)
        attempts = min(limit - has_dead_letters, retry.attempts or limit)
        return cls(limit, attempts, has_dead_letters)

    @property
    def last_call(self) -> int:
        """The last delivery in which the handler is called, if no earlier call has finished."""
        return self.attempts if self.has_dead_letters else self.limit

    def is_exhausted(self, record: ShareRecord) -> bool:
        """Return whether the record goes to the dead-letter topic without another call."""
        return self.has_dead_letters and record.delivery_count > self.attempts

    def is_last(self, record: ShareRecord) -> bool:
        """Return whether the broker will archive the record instead of delivering it again."""
        return record.delivery_count >= self.limit


class Stage(NamedTuple):
    """Records that start together. Nothing else starts while an exclusive stage runs."""

    records: list[ShareRecord]
    is_exclusive: bool


class Isolation:
    """Keeps a record that crashes its worker from using up the deliveries of other records.

    A *suspect* is a record in one of its last two calls whose previous delivery ended for a reason
    that this worker does not know.
    """

    def __init__(self) -> None:
        self._released: dict[Hashable, int] = {}
        self._single_reads = _SINGLE_READS

    def note_release(self, record: ShareRecord) -> None:
        """Remember that the record's handler has raised an exception, and so has not crashed."""
        self._released[record[:3]] = record.delivery_count
        if len(self._released) > _RELEASES_AT_MOST:
            del self._released[next(iter(self._released))]

    def reads_singly(self, budget: DeliveryBudget) -> bool:
        """Return whether to ask for one record, because several suspects might arrive together.

        With only two calls, suspects that arrive together would have no further chance.
        """
        return self._single_reads > 0 or budget.last_call == 2

    def plan(self, records: Iterable[ShareRecord], budget: DeliveryBudget) -> list[Stage]:
        """Return the order in which to start records that were acquired together.

        Last deliveries come first, because a crash would lose them. Suspects follow one by one.
        Their order is reversed from one delivery to the next, so a record that has waited behind
        a crashing one comes before it the next time.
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


class Outage:
    """Detects that the handler fails for every record, and slows the service down meanwhile."""

    def __init__(self, retry: Retry) -> None:
        self._longest_s = min(retry.backoff_max_ms, _STRETCH**2 * retry.backoff_ms) / 1000
        self._rest_s = min(retry.backoff_max_ms, _STRETCH * retry.backoff_ms) / 1000
        self._failed: set[Hashable] = set()
        self._failure_count = 0
        self._since = self._rests_until = 0.0

    @property
    def is_on(self) -> bool:
        """Whether several calls in a row have failed, and not all for the same record."""
        return self._failure_count >= _OUTAGE_AFTER_FAILURES and len(self._failed) > 1

    def note_success(self) -> None:
        self._failed.clear()
        self._failure_count = 0

    def note_failure(self, record: ShareRecord, now: float, *, is_only_attempt: bool) -> None:
        if not self.is_on:
            self._failed.add(record[:3])
            self._failure_count += 1
            self._since = now
        if is_only_attempt:  # Such a record has no backoff that could slow the service down.
            self._rests_until = now + self._rest_s

    def backoff_s(self, usual_s: float, now: float) -> float:
        """Return how long a failed record waits in an outage. The time grows with the outage."""
        return max(usual_s, min(self._longest_s, max(_STRETCH * usual_s, now - self._since)))

    def capacity(self, concurrency: int, now: float) -> int:
        """Return how many records the service may hold, including those that wait for a retry.

        In an outage, failed records keep their handlers' slots. A further record is admitted now
        and then, in case the failures were only a run of bad records.
        """
        if not self.is_on:
            return concurrency + max(concurrency, _RETRIES_AT_LEAST)
        if now < self._rests_until:
            return 0
        return concurrency + min(_PROBES_AT_MOST, int((now - self._since) / _PROBE_INTERVAL_S))
