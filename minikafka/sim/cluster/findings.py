"""Collects the violated guarantees of a simulation run, and counts the rare events that occurred.

A run without violations proves little unless it has exercised difficult cases, such as a log
truncation. `BRANCHES` names the events that must each occur at least once in a large set of runs.
"""

from collections.abc import Callable, Sequence
from typing import Final

BRANCHES: Final = (
    "quorum leader elected",
    "quorum leader resigned or was deposed",
    "pre-vote refused",
    "controller deposed with decisions pending",
    "metadata log cut",
    "metadata snapshot written",
    "metadata snapshot installed",
    "broker registered again after an unclean end",
    "broker fenced",
    "broker fenced early",
    "broker found gone by its connections",
    "controlled shutdown",
    "partition leader moved",
    "ISR shrunk",
    "ISR expanded",
    "partition without a leader",
    "eligible leader replica kept",
    "eligible leader replica elected",
    "diverging epoch told",
    "follower cut its log",
    "follower began behind the log's start",
    "a deposed leader did not know yet",
    "high watermark behind the epoch's start",
    "unclean election",
    "last known leader elected",
    "loss of power took committed records",
    "offset not available",
    "out of range",
    "coordinator moved",
    "coordinator loading",
    "write to a coordinator refused",
    "not enough replicas",
    "duplicate answered from the window",
    "torn log cut at the start",
    "log snapshot taken",
    "producer snapshot written in steps",
    "recovery resumed at a snapshot",
    "producer state rebuilt for a truncation",
    "fetch waited for cold or unverified data",
    "disk full",
    "controller failed over while a topic was created",
    "topic deleted",
    "records deleted",
    "partitions added",
    "reassignment completed",
    "reassignment cancelled",
    "preferred leader elected",
    "group rebalanced",
    "consumer sent to a follower",
)
_VIOLATIONS_MAX: Final = 200


class Findings:
    """The results of one simulation run: the violated guarantees, and how often each rare event
    (such as a log truncation) occurred.

    `timeline` has a (seconds, description) pair for each notable event.
    """

    def __init__(
        self, note: Callable[..., None], now: Callable[[], float], branches: Sequence[str]
    ) -> None:
        self.on_violation: Callable[[], None] = lambda: None
        self._branches = frozenset(branches)
        self.timeline: list[tuple[float, str]] = []
        self._now = now
        self.violations: list[str] = []
        self.reached: dict[str, int] = {}
        self._note = note

    def violate(self, checker: str, message: str) -> None:
        """Report a violated guarantee. Only the first 200 violations are kept."""
        self._note("violation", checker, message)
        self.log_event(f"VIOLATION {checker}: {message}")
        if len(self.violations) < _VIOLATIONS_MAX:
            self.violations.append(f"{checker}: {message}")
        self.on_violation()

    def require(self, holds: bool, checker: str, message: str) -> None:
        """Report a violation of the guarantee named `checker`, unless the condition `holds` is
        true.
        """
        if not holds:
            self.violate(checker, message)

    def log_event(self, message: str) -> None:
        """Add an event to the timeline that the option `--story` prints."""
        self.timeline.append((self._now(), message))

    def reach(self, branch: str) -> None:
        """Count one occurrence of a rare event that the simulation is meant to cover.

        `branch` is the name of the event, such as "ISR shrunk".
        """
        assert branch in self._branches, branch
        self._note("reached", branch)
        self.reached[branch] = self.reached.get(branch, 0) + 1
