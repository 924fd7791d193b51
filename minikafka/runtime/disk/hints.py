"""Reports optional work that a disk could not do, such as preallocation or early writeback.

Such work is a *hint*: it only saves time, so its failure never reaches the disk's caller.
"""

import logging
from typing import Final

EARLY_WRITEBACK: Final = "early writeback"
PREALLOCATION: Final = "preallocation"
BACKGROUND_READS: Final = "reads in the background"

_LOG = logging.getLogger("minikafka.storage")


class Hints:
    """Logs the first failure of each hint of one disk. The disk tries a hint again later."""

    __slots__ = ("_failed",)

    def __init__(self) -> None:
        self._failed: set[str] = set()

    def failed(self, hint: str, error: BaseException) -> None:
        """Report that the disk continues without `hint`. Any thread may call this."""
        if hint not in self._failed:
            self._failed.add(hint)
            reason = str(error) or type(error).__name__
            _LOG.warning("continuing without %s, which only affects speed: %s", hint, reason)
