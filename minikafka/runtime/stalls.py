"""Decides from periodic samples whether a disk is slow or stalled, and whether the event loop is
blocked. This module does no I/O and reads no clock.

A disk call is *slow* if it takes a second. A directory is *stalled* if the node has been waiting
for a longer, configured time during which the directory's disk made no progress at all.

Only the time in which the process runs counts. A late sample adds one interval plus the CPU time
used since the previous one, so SIGSTOP and a suspended machine add almost nothing. The time without
progress grows by at most one interval per sample, because a computation that delays the watchdog
also delays the probe.

A time limit for each disk call would turn the flush of a large segment on a slow volume into a
failover.

See docs/design/disks.md#stalled-disks.
"""

from collections.abc import Collection, Sequence
from copy import copy
from typing import Final, NamedTuple

from minikafka.runtime.disk.calls import DiskCall

SLOW_S: Final = 1.0
"""The duration from which a disk call counts as slow, and the event loop as blocked."""
SAMPLE_INTERVAL_S: Final = 0.25
"""The time between samples while the node is busy."""


class Sample(NamedTuple):
    """What a node's threads were doing at one moment.

    Attributes:
        now_s: The monotonic time.
        elapsed_s: How long the process has run since the previous sample, without any pauses.
        calls: The disk calls that worker threads are executing.
        loop_location: The code that the event loop is executing, if the loop has not responded
            since the previous sample.
        loop_call: The disk call in which that unresponsive loop is waiting, if any.
        working: The directories whose disks have made progress since the previous sample.
    """

    now_s: float
    elapsed_s: float
    calls: Sequence[DiskCall] = ()
    loop_location: str | None = None
    loop_call: DiskCall | None = None
    working: Collection[str] = ()


class Delay(NamedTuple):
    """A slow disk call in `directory`, or a blocked event loop if `directory` is None."""

    directory: str | None
    description: str
    duration_s: float


class Delays:
    """The number and the total duration of the delays of one kind that have ended."""

    def __init__(self) -> None:
        self.count = 0
        self.total_s = 0.0


class _Wait:
    """A wait that has been observed for `observed_s`. It began at an unknown moment in the
    `interval_s` before the first observation.
    """

    def __init__(self, interval_s: float) -> None:
        self.observed_s = 0.0
        self._unobserved_s = min(interval_s, SLOW_S) / 2

    @property
    def duration_s(self) -> float:
        return self.observed_s + self._unobserved_s


class StallDetector:
    """Tracks the waits of one node. One thread calls `observe`, and any may read the attributes.

    A directory stalls after `timeout_s` without progress. It also stalls if one call on it blocks
    the event loop for `loop_timeout_s`, because the node is then useless even if the disk works.

    Attributes:
        suspects: The directories whose progress the next sample must report.
        stalled: The directories that are stalled.
        slow_calls: The slow calls of each directory.
        loop_blocks: The times that the event loop was blocked.
        loop_block: The delay for which the event loop is blocked right now, if any.
        is_loop_waiting_for_disk: Whether a disk is the cause of `loop_block`.
    """

    def __init__(self, directories: Sequence[str], timeout_s: float, loop_timeout_s: float) -> None:
        self.suspects: Sequence[str] = ()
        self.stalled: Sequence[str] = ()
        self.slow_calls = {directory: Delays() for directory in directories}
        self.loop_blocks = Delays()
        self.loop_block: Delay | None = None
        self.is_loop_waiting_for_disk = False
        self._timeout_s = timeout_s
        self._loop_timeout_s = loop_timeout_s
        self._calls: dict[DiskCall, _Wait] = {}
        self._loop = _Wait(0.0)
        self._without_progress_s = dict.fromkeys(directories, 0.0)

    def observe(self, sample: Sample) -> list[Delay]:
        """Process the next sample, and return the delays that have ended since the previous one."""
        is_same_call = sample.loop_call in self._calls
        ended = [*self._observe_loop(sample), *self._observe_calls(sample)]
        for directory, _, duration_s in ended:
            delays = self.loop_blocks if directory is None else self.slow_calls[directory]
            delays.count += 1
            delays.total_s += duration_s
        self._observe_progress(sample)
        self.is_loop_waiting_for_disk = bool(self.loop_block and (is_same_call or self.stalled))
        return ended

    def _observe_loop(self, sample: Sample) -> list[Delay]:
        block = self.loop_block
        if sample.loop_location is None:
            self._loop, self.loop_block = _Wait(sample.elapsed_s), None
            return [] if block is None else [block]
        self._loop.observed_s += sample.elapsed_s
        if self._loop.duration_s >= SLOW_S:
            location = sample.loop_location if block is None else block.description
            self.loop_block = Delay(None, location, self._loop.duration_s)
        return []

    def _observe_calls(self, sample: Sample) -> list[Delay]:
        earlier, self._calls = self._calls, {}
        for call in filter(None, (*sample.calls, sample.loop_call)):
            if wait := earlier.pop(call, None):
                wait.observed_s += sample.elapsed_s
            elif call is sample.loop_call and self._loop.observed_s == sample.elapsed_s:
                wait = copy(self._loop)  # The loop's block has begun with this call.
            self._calls[call] = wait or _Wait(sample.elapsed_s)
        return [
            Delay(directory, f"{call.operation} of {call.path}", wait.duration_s)
            for call, wait in earlier.items()
            if wait.duration_s >= SLOW_S and (directory := self._directory_of(call))
        ]

    def _observe_progress(self, sample: Sample) -> None:
        # A blocked loop makes every directory suspect, because it can wait for a disk in ways that
        # are no disk calls: in a page fault, in an import, or while it writes a log line.
        waits_s = dict.fromkeys(self.slow_calls, self._loop.observed_s)
        blocking = None
        for call, wait in self._calls.items():
            if directory := self._directory_of(call):
                waits_s[directory] = max(waits_s[directory], wait.observed_s)
                if call is sample.loop_call and wait.observed_s >= self._loop_timeout_s:
                    blocking = directory
        # Whatever has delayed a sample has also kept the thread that probes the disk from running.
        probed_s = min(sample.elapsed_s, SAMPLE_INTERVAL_S)
        suspects, stalled = [], []
        for directory, wait_s in waits_s.items():
            quiet_s = min(wait_s, self._without_progress_s[directory] + probed_s)
            if directory in sample.working or directory not in self.suspects:
                quiet_s = 0.0
            self._without_progress_s[directory] = quiet_s
            if wait_s >= SLOW_S / 2:
                suspects.append(directory)
            if quiet_s >= self._timeout_s or directory == blocking:
                stalled.append(directory)
        self.suspects, self.stalled = suspects, stalled

    def _directory_of(self, call: DiskCall) -> str | None:
        """Return the innermost of the node's directories that contains the call's path."""
        path = f"{call.path}/"
        around = (each for each in self.slow_calls if path.startswith(f"{each.rstrip('/')}/"))
        return max(around, key=len, default=None)
