"""Logs the progress of loading and recovering a broker's partition logs at startup."""

import logging

from minikafka.runtime.clock import WallClock
from minikafka.runtime.jobs import observing
from minikafka.runtime.slices import Steps
from minikafka.text.wording import counted

_LOG = logging.getLogger("minikafka.log")

REPORT_INTERVAL_MS = 5_000


class LoadingProgress:
    """Reports the start and the end of a recovery, and the current log every few seconds.

    A quick start after a clean shutdown logs nothing.
    """

    def __init__(self, wall_clock: WallClock, log_count: int, unclean_count: int) -> None:
        self._now_ms = wall_clock.now_ms
        self._began_ms = self._reported_ms = wall_clock.now_ms()
        self._log_count = log_count
        self._number = 0
        self._has_reported = unclean_count > 0
        self._activity = "recovering" if unclean_count else "loading"
        if unclean_count:
            _LOG.info("recovering %s after an unclean shutdown", counted(unclean_count, "log"))

    def follow(self, path: str, opening: Steps[object]) -> Steps[None]:
        """Run the steps that open the next log, and report whenever a report is due."""
        self._number += 1
        yield from observing(opening, lambda: self._report_if_due(path))
        self._report_if_due(path)
        yield

    def _report_if_due(self, path: str) -> None:
        if abs(self._now_ms() - self._reported_ms) >= REPORT_INTERVAL_MS:
            self._reported_ms, self._has_reported = self._now_ms(), True
            _LOG.info("%s log %d of %d: %s", self._activity, self._number, self._log_count, path)

    def finish(self) -> None:
        if self._has_reported:
            logs, seconds = (
                counted(self._log_count, "log"),
                (self._now_ms() - self._began_ms) / 1000,
            )
            _LOG.info("finished %s %s in %.1f s", self._activity, logs, seconds)
