"""Moves the clocks of all nodes of a test cluster together.

The clocks move in steps that grow by a factor of four, and each periodic check runs once per step.
Firing every timer would take 700,000 periodic checks for one week.
"""

from collections.abc import Collection
from functools import partial
from itertools import pairwise
from typing import Final

from minikafka.runtime.unpatched import real_os
from minikafka.testing.errors import NotReadyError
from minikafka.testing.processes.nodes import Nodes
from minikafka.testing.timing import retry

_FIRST_STEP_MS: Final = 1000
_STEP_FACTOR: Final = 4


class TimeMachine:
    """Tracks and changes the offset by which the cluster's clock is ahead of real time."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        # Each entry is (real time at which the offset took effect, offset), in milliseconds.
        self._history: tuple[tuple[int, int], ...] = ()

    @property
    def offset_ms(self) -> int:
        """The number of milliseconds by which the cluster's clock is ahead of real time."""
        return self._history[-1][1] if self._history else 0

    def advance(self, by_ms: int, silent: Collection[str]) -> None:
        """Move time forward in growing steps. All nodes finish each step before the next one
        starts.

        The steps let one event lead to another. For example, a member times out, and a week later
        its group's offsets expire.

        For the record locks of share groups, the whole duration passes in the first step. Otherwise
        a waiting consumer would reacquire a record after every step and use up one delivery each
        time.

        Raises ValueError if a name in `silent` matches no group member or transactional producer.
        """
        nodes, silent = self._nodes, tuple(silent)
        if unknown := set(silent).difference(*nodes.call_all("agent.participants").values()):
            raise ValueError(
                "these names in `silent` match no group member or transactional producer: "
                f"{sorted(unknown)}"
            )
        since_ms = nodes.real_time_ms()
        for before_ms, after_ms in pairwise(_step_boundaries(by_ms)):
            step = (self.offset_ms + after_ms, after_ms - before_ms, 0 if before_ms else by_ms)
            nodes.call_all("agent.step", *step, silent)
        if by_ms:
            self._set_history((*self._history, (since_ms, self.offset_ms + by_ms)))
            retry(partial(_require_file_time_after, nodes.directory, since_ms))

    def set_offset(self, offset_ms: int) -> None:
        """Set the clocks of all nodes to `offset_ms` ahead of real time, when the test cluster is
        restored to a snapshot.
        """
        earlier = tuple(each for each in self._history if each[1] <= offset_ms)
        if offset_ms != (earlier[-1][1] if earlier else 0):
            earlier += ((self._nodes.real_time_ms(), offset_ms),)
        self._set_history(earlier)

    def _set_history(self, history: tuple[tuple[int, int], ...]) -> None:
        self._history = history
        self._nodes.set_on_all("clock.set_history", history)


def _require_file_time_after(directory: str, time_ms: int) -> None:
    """Raise NotReadyError until the file system stamps files with a time later than `time_ms`.

    Records are dated by the modification times of their files, which lag behind the clock. The lag
    is one kernel tick, more on a busy virtual machine, and up to a second on some file systems.
    """
    real_os.utime(directory)
    if real_os.stat(directory).st_mtime_ns // 1_000_000 <= time_ms:
        raise NotReadyError(f"the file timestamps in {directory} still lag behind the clock")


def _step_boundaries(by_ms: int) -> list[int]:
    """Return the times in milliseconds at which the steps of a clock advance start and end.

    The times are 0, 1 second, 4 seconds, 16 seconds and so on, and the last one is `by_ms`.
    """
    stops, next_ms = [0], _FIRST_STEP_MS
    while next_ms < by_ms:
        stops.append(next_ms)
        next_ms *= _STEP_FACTOR
    return [*stops, by_ms]
