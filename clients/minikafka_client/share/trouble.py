"""What fails again and again although it may be retried: told once, and kept for health probes."""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Final

logger = logging.getLogger(__name__)

_TOLD_AFTER_S: Final = 3.0
"""A leader or coordinator that moves makes requests fail for less than this."""


class Trouble:
    """Since when each thing has been failing. `now` gives seconds."""

    def __init__(self, group: str, now: Callable[[], float]) -> None:
        self._group = group
        self._now = now
        self._since: dict[str, float] = {}
        self._lasting: dict[str, str] = {}

    @property
    def problem(self) -> str | None:
        """The oldest trouble that lasts. Any thread may ask."""
        return next(iter([*self._lasting.values()]), None)

    def note(self, what: str, reason: object) -> None:
        """`what`, a plural such as "heartbeats", has failed once more."""
        now = self._now()
        if now - self._since.setdefault(what, now) >= _TOLD_AFTER_S:
            if what not in self._lasting:
                logger.warning("group %s: %s fail at present: %s", self._group, what, reason)
            self._lasting[what] = f"{what} fail: {reason}"

    def clear(self, what: str) -> None:
        """It has succeeded, or is no longer needed."""
        self._since.pop(what, None)
        self._lasting.pop(what, None)
