"""Moves the clocks of all nodes together."""

from __future__ import annotations

from collections.abc import Collection
from functools import partial
from itertools import pairwise
from typing import Final

from minikafka.testing.errors import NotReadyError
from minikafka.testing.other_tools import real_os
from minikafka.testing.processes.nodes import Nodes
from minikafka.testing.timing import retry

_FIRST_STEP_MS: Final = 1000
_STEP_FACTOR: Final = 4


class TimeMachine:
    """Owns `offset_ms`, by which the cluster's time is ahead of real time."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        # (real time in ms from which it held, offset in ms)
        self._history: tuple[tuple[int, int], ...] = ()

    @property
    def offset_ms(self) -> int:
        """How far the cluster is ahead."""
        return self._history[-1][1] if self._history else 0

    def advance(self, by_ms: int, silent: Collection[str]) -> None:
        """Move time in growing steps, each of which ends on all nodes before the next begins.

        So one thing can follow from another: a member times out, and a week later its group's
        offsets expire. Raises ValueError for a name in `silent` that nobody has.

        For the locks of queues all the time passes in the first step. A worker that waits takes a
        record as soon as it is free, and would else lose one delivery in each.
        """
        nodes, silent = self._nodes, tuple(silent)
        if unknown := set(silent).difference(*nodes.call_all("agent.participants").values()):
            raise ValueError(f"no member of a group and no transaction is named {sorted(unknown)}")
        since_ms = nodes.real_time_ms()
        for before_ms, after_ms in pairwise(_stops(by_ms)):
            step = (self.offset_ms + after_ms, after_ms - before_ms, 0 if before_ms else by_ms)
            nodes.call_all("agent.step", *step, silent)
        self._set_history((*self._history, (since_ms, self.offset_ms + by_ms)))
        retry(partial(_require_file_time_after, nodes.directory, since_ms))

    def set_offset(self, offset_ms: int) -> None:
        """Go back to the time of a snapshot."""
        earlier = tuple(each for each in self._history if each[1] <= offset_ms)
        if offset_ms != (earlier[-1][1] if earlier else 0):
            earlier += ((self._nodes.real_time_ms(), offset_ms),)
        self._set_history(earlier)

    def _set_history(self, history: tuple[tuple[int, int], ...]) -> None:
        self._history = history
        self._nodes.impose("clock.set_history", history)


def _require_file_time_after(directory: str, time_ms: int) -> None:
    """Records are dated by the modification times of their files, which lag behind the clock: by a
    tick of the kernel, more on a busy virtual machine, and a second on some file systems.
    """
    real_os.utime(directory)
    if real_os.stat(directory).st_mtime_ns // 1_000_000 <= time_ms:
        raise NotReadyError(f"the clock of the file system of {directory} is behind")


def _stops(by_ms: int) -> list[int]:
    """0, 1 s, 4 s, 16 s, … and `by_ms`."""
    stops, next_ms = [0], _FIRST_STEP_MS
    while next_ms < by_ms:
        stops.append(next_ms)
        next_ms *= _STEP_FACTOR
    return [*stops, by_ms]
