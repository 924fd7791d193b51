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
    """Decides whether a record of one partition may have its first attempt.

    After several records in a row have failed, only a few records may be using up their attempts at
    a time. One more is admitted per probe interval, so that records that always fail cannot keep
    the others waiting indefinitely. The first success ends the slowdown.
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
        """Return whether a record may start now. If so, count it among the records at risk."""
        if not self.is_active or work in self._at_risk:
            return True
        if len(self._at_risk) >= _AT_RISK and now_s < self.next_probe_s:
            return False
        self._at_risk.add(work)
        self.next_probe_s = now_s + _PROBE_INTERVAL_S
        return True

    def failed(self, work: Work, now_s: float) -> bool:
        """Note that a record's first attempt has failed, and return whether the slowdown begins."""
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
