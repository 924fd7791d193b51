"""Detects the partitions that a service has stopped reading because one record is taking a long
time to handle.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable
from typing import Final

from minikafka_client.service.window import Job, PartitionWindow

logger = logging.getLogger(__name__)

_REPORTED_AFTER_CHECKS: Final = 5
_CHECK_INTERVAL_S: Final = 1.0


class BlockedPartitions:
    """Detects the partitions that a service has paused because one record is taking a long time.

    It logs one warning for each such record. `problem` is a message about one of the blocked
    partitions, or None if there are none.
    """

    def __init__(self) -> None:
        self.problem: str | None = None
        self._checks: dict[Job, tuple[int, int]] = {}
        """For each blocking record, the number of unfinished records in its partition, and the
        number of consecutive checks that have found this number.
        """
        self._logged: set[Job] = set()

    async def run(self, windows: Callable[[], Iterable[PartitionWindow]]) -> None:
        """Check for blocked partitions once per second, until cancelled."""
        while True:
            await asyncio.sleep(_CHECK_INTERVAL_S)
            self._check(windows())

    def _check(self, windows: Iterable[PartitionWindow]) -> None:
        earlier, self._checks, problem = self._checks, {}, None
        for window in windows:
            if (job := window.blocker) is None:
                continue
            unfinished, checks = earlier.get(job, (0, 0))
            checks = checks + 1 if unfinished == window.unfinished_count else 1
            self._checks[job] = (window.unfinished_count, checks)
            if checks < _REPORTED_AFTER_CHECKS:
                continue
            text = (
                "{}-{} is blocked at offset {}: ".format(*job.record[:3])
                + "the records after that one have reached their memory limit or max_pending, and "
                + (job.obstacle or "its handler is still running")
            )
            if job not in self._logged:
                self._logged.add(job)
                logger.warning("%s", text)
            problem = problem or text
        self._logged.intersection_update(self._checks)
        self.problem = problem
