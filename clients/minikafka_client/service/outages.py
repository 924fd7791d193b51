"""The outage policy of `Service` and `ShareService`.

During an outage of the handler's database, a service at full speed would use up the attempts of
every record that it can read, and move them all to the dead-letter topic. `Slowdown` limits how
many records are exposed to the outage, and `LastAttempts` makes those records outlast it.

A fixed limit on the records that are being retried would not do, because with unlimited attempts a
few bad records would stop the service permanently. Longer backoffs for all records would delay
every dead letter.

Only the success of another record tells an outage from bad records. A bad record that blocks all
later ones thus looks like an outage, so the default of `Retry.outage_ms` is short. A `Service`
slows each partition separately, so that a failing topic does not delay the others. Additional calls
would notice a recovery sooner, but their number is part of the API, and a share group limits it.

This module does no I/O, and times are in seconds.
"""

from collections.abc import Hashable
from itertools import count
from typing import Final, NamedTuple

DEFAULT_OUTAGE_MS: Final = 10_000

_FAILURES_IN_A_ROW: Final = 5
_PROBE_INTERVAL_S: Final = 2.0
_FIRST_WAIT_SHARE: Final = 0.4
_REMEMBERED_AT_MOST: Final = 4096


class Slowdown:
    """Limits how many new records are started while the handler fails for one after another.

    One record beyond the limit is started every two seconds, so that records that always fail
    cannot keep the others waiting indefinitely. The first success lifts the limit.
    """

    def __init__(self) -> None:
        self._failure_count = 0
        self._failed: set[Hashable] = set()
        self.since = self.next_probe_at = 0.0

    @property
    def is_active(self) -> bool:
        return self._failure_count >= _FAILURES_IN_A_ROW and len(self._failed) > 1

    def note_success(self) -> None:
        self._failure_count = 0
        self._failed.clear()

    def note_failure(self, record_id: Hashable, now: float) -> bool:
        """Count a failed handler call, and return whether it begins a slowdown."""
        if self.is_active:
            return False
        self._failure_count += 1
        self._failed.add(record_id)
        self.since, self.next_probe_at = now, now + _PROBE_INTERVAL_S
        return self.is_active

    def note_start(self, now: float) -> None:
        self.next_probe_at = now + _PROBE_INTERVAL_S

    def allowance(self, unfinished_count: int, limit: int, now: float) -> int:
        """Return how many new records may start now, while the slowdown is active."""
        return max(limit - unfinished_count, int(now >= self.next_probe_at))


class _Call(NamedTuple):
    """The positions of a handler call's start and end in the sequence of all starts and ends."""

    began: int
    ended: int


class LastAttempts:
    """Postpones a record's last two attempts while its failures may be due to an outage.

    A record is itself to blame if a later call has succeeded since its first failure, unless
    several more records have begun to fail since the last success.
    """

    def __init__(self, outage_s: float) -> None:
        self._outage_s = outage_s
        self._events = count()
        self._first_failures: dict[Hashable, _Call] = {}
        self._success = _Call(-1, -1)
        self._newly_failed_count = 0

    def note_call(self) -> int:
        """Return the value to pass as `began` when the handler call that starts now has ended."""
        return next(self._events)

    def note_success(self, began: int) -> None:
        if self._first_failures and began > self._success.began:
            self._success = _Call(began, next(self._events))
        self._newly_failed_count = 0

    def note_failure(self, record_id: Hashable, began: int) -> None:
        if record_id not in self._first_failures:
            self._first_failures[record_id] = _Call(began, next(self._events))
            self._newly_failed_count += 1
            if len(self._first_failures) > _REMEMBERED_AT_MOST:
                self.forget(next(iter(self._first_failures)))

    def forget(self, record_id: Hashable) -> None:
        self._first_failures.pop(record_id, None)

    def wait_s(self, record_id: Hashable, attempts: int, limit: int | None) -> float:
        """Return the minimum time between a record's latest failure and its next attempt.

        The record has used `attempts` of `limit` attempts. Its waits add up to the outage's length.
        """
        if limit is None or limit - attempts not in (1, 2) or self._is_to_blame(record_id):
            return 0.0
        first_s = _FIRST_WAIT_SHARE * self._outage_s if limit > 2 else 0.0
        return first_s if limit - attempts == 2 else self._outage_s - first_s

    def _is_to_blame(self, record_id: Hashable) -> bool:
        failure, success = self._first_failures.get(record_id, _Call(-1, -1)), self._success
        is_overtaken = success.began > failure.began and success.ended > failure.ended
        return is_overtaken and self._newly_failed_count < 2
