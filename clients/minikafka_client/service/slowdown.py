"""Slows a partition down while the handler fails for one record after another.

During an outage of the handler's database, a service at full speed would use up the attempts of
every record that it can read, and move them all to the dead-letter topic.
"""

from __future__ import annotations

from typing import Final

from minikafka_client.service.work import Work

_FAILURES_IN_A_ROW: Final = 5
_AT_RISK: Final = 5
_PROBE_INTERVAL_S: Final = 2.0


class Slowdown:
    """Limits how many new records of a partition are started while the handler keeps failing.

    After several records in a row have failed, only a few records may be in progress at a time. One
    additional record is started every two seconds, so that records that always fail cannot keep the
    others waiting indefinitely. The limit is lifted as soon as the handler succeeds.
    """

    def __init__(self) -> None:
        self._failures = 0
        self._at_risk: set[Work] = set()
        """The unfinished records that have failed or were admitted since the last success."""
        self.next_probe_s = 0.0

    @property
    def is_active(self) -> bool:
        return self._failures >= _FAILURES_IN_A_ROW

    def admit(self, work: Work, now_s: float) -> bool:
        """Return whether the handler may start on a new record now. During a slowdown, an admitted
        record counts towards the limit on records in progress.
        """
        if not self.is_active or work in self._at_risk:
            return True
        if len(self._at_risk) >= _AT_RISK and now_s < self.next_probe_s:
            return False
        self._at_risk.add(work)
        self.next_probe_s = now_s + _PROBE_INTERVAL_S
        return True

    def failed(self, work: Work, now_s: float) -> bool:
        """Note that a record's first attempt has failed. Return True if this failure starts a
        slowdown of the partition.
        """
        self._failures += 1
        self._at_risk.add(work)
        if begins := self._failures == _FAILURES_IN_A_ROW:
            self.next_probe_s = now_s + _PROBE_INTERVAL_S
        return begins

    def finished(self, work: Work) -> None:
        """Note that a record was handled or written to the dead-letter topic."""
        if work.failure is None:
            self._failures = 0
            self._at_risk.clear()
        else:
            self._at_risk.discard(work)
