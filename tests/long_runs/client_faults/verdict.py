"""Compares what an application was told with what a consumer reads, and names the failures."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto
from typing import NamedTuple

from long_runs.client_faults.cells import Cell

INPUT_COUNT = 4


class Output(NamedTuple):
    """A record of the application. Each attempt has its own value, so that it can be traced."""

    input: int
    attempt: int

    def __str__(self) -> str:
        return f"{self.input}:{self.attempt}"


class Outcome(Enum):
    """What the library has told the application about an output."""

    ABORTED = auto()
    UNKNOWN = auto()
    CONFIRMED = auto()
    """The send has succeeded, and so has the commit, if there are transactions."""
    COMMITTED_UNSENT = auto()
    """The commit has succeeded, but the send has failed."""


_COMMITTED = (Outcome.CONFIRMED, Outcome.COMMITTED_UNSENT)


class Failure(StrEnum):
    LOST = auto()
    """A confirmed output is missing."""
    FAILED_SEND_COMMITTED = auto()
    """An output is missing, because a commit has succeeded although its send had failed."""
    ABORTED_VISIBLE = auto()
    DISPLACED = auto()
    """A confirmed output is missing, and the one of an aborted attempt is visible in its place."""
    DUPLICATED = auto()
    """An input has several outputs that were not aborted."""
    SKIPPED = auto()
    """The application has passed an input without any commit for it."""
    WRONG_OFFSET = auto()
    """The group's offset differs from the one that the application has committed."""
    HANGING = auto()
    """A transaction has stayed open beyond its timeout."""
    STALLED = auto()
    """The application has not finished, or the fault has not happened."""


@dataclass
class History:
    """What an application has experienced."""

    outcomes: dict[Output, Outcome] = field(default_factory=dict)
    has_seen_wrong_offset: bool = False
    has_finished: bool = False
    producer_count: int = 0


@dataclass(frozen=True)
class Result:
    cell: Cell
    failures: frozenset[Failure]
    visible: Sequence[Output] = ()
    producer_count: int = 1
    trace: Sequence[str] = ()

    def __str__(self) -> str:
        failures = ", ".join(sorted(self.failures)) or "ok"
        return f"{self.cell}: {failures}; outputs {' '.join(map(str, self.visible))}"

    def with_trace(self) -> str:
        return "\n".join([str(self), *self.trace, ""])


def failures(cell: Cell, history: History, visible: Sequence[Output]) -> Iterator[Failure]:
    """Yield the failures, given the outputs that a consumer with `read_committed` receives."""
    outcomes = history.outcomes
    aborted = [each.input for each in visible if outcomes[each] is Outcome.ABORTED]
    others = [each.input for each in visible if outcomes[each] is not Outcome.ABORTED]
    for output, outcome in outcomes.items():
        if output not in visible and outcome is Outcome.CONFIRMED:
            yield Failure.DISPLACED if output.input in aborted else Failure.LOST
        if output not in visible and outcome is Outcome.COMMITTED_UNSENT:
            yield Failure.FAILED_SEND_COMMITTED
    if aborted:
        yield Failure.ABORTED_VISIBLE
    if len(set(others)) < len(others):
        yield Failure.DUPLICATED
    if history.has_seen_wrong_offset:
        yield Failure.WRONG_OFFSET
    if not history.has_finished:
        yield Failure.STALLED
    elif cell.loop.is_transactional:
        committed = [each for each, outcome in outcomes.items() if outcome in _COMMITTED]
        if len({each.input for each in (*visible, *committed)}) < INPUT_COUNT:
            yield Failure.SKIPPED
