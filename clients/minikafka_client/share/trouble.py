"""Tracks a share consumer's operations that keep failing, for the log and for health checks."""

import logging
from collections.abc import Callable
from typing import Final

from minikafka.protocol.errors import ErrorCode

logger = logging.getLogger(__name__)

_WARN_AFTER_S: Final = 3.0
"""How long an operation must keep failing before it is reported. Brief failures are normal when a
leader or a coordinator changes.
"""


class FailureTracker:
    """Tracks for how long each operation of a share consumer, such as heartbeats, has been failing.

    `now` is a function that returns the current time in seconds.
    """

    def __init__(self, group: str, now: Callable[[], float]) -> None:
        self._group = group
        self._now = now
        self._since: dict[str, float] = {}
        self._lasting: dict[str, str] = {}

    @property
    def problem(self) -> str | None:
        """A message about the first operation that has kept failing for several seconds, or None.

        Any thread may read this property.
        """
        return next(iter([*self._lasting.values()]), None)

    def note(self, what: str, reason: object) -> None:
        """Record a failure of an operation, and log a warning once it has kept failing for three
        seconds.

        `what` names the operation with a plural noun, such as "heartbeats".
        """
        now = self._now()
        if what not in self._since and getattr(reason, "code", 0) is ErrorCode.UNKNOWN_SERVER_ERROR:
            logger.warning("group %s: retrying %s after an error: %s", self._group, what, reason)
        if now - self._since.setdefault(what, now) >= _WARN_AFTER_S:
            if what not in self._lasting:
                logger.warning("group %s: %s keep failing: %s", self._group, what, reason)
            self._lasting[what] = f"{what} fail: {reason}"

    def clear(self, what: str) -> None:
        """Forget the failures of an operation that has succeeded or is no longer needed."""
        self._since.pop(what, None)
        self._lasting.pop(what, None)
