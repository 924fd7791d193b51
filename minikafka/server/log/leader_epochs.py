"""The leader epoch cache, which stores the start offset of each leader epoch (KIP-101, KIP-279).

A follower that reconnects asks the leader where the follower's last epoch ended, and truncates its
log to that offset. The cache holds (epoch, start offset) pairs, both ascending. An epoch without
records is dropped when the next epoch starts.
"""

from bisect import bisect_right
from collections.abc import Iterable

from minikafka.protocol.ids import NO_EPOCH, NO_OFFSET


class LeaderEpochs:
    """The leader epoch cache of one partition. `dirty` is true while it has unwritten changes."""

    __slots__ = ("_epochs", "_starts", "dirty")

    def __init__(self, entries: Iterable[tuple[int, int]] = ()) -> None:
        self._epochs: list[int] = []
        self._starts: list[int] = []
        for epoch, start_offset in entries:
            self.assign(epoch, start_offset)
        self.dirty = False

    def entries(self) -> list[tuple[int, int]]:
        return list(zip(self._epochs, self._starts, strict=True))

    @property
    def latest(self) -> int:
        """The newest leader epoch, or -1 if the cache is empty."""
        return self._epochs[-1] if self._epochs else NO_EPOCH

    @property
    def latest_start(self) -> int:
        """The start offset of the newest leader epoch, or -1 if the cache is empty."""
        return self._starts[-1] if self._starts else NO_OFFSET

    def assign(self, epoch: int, start_offset: int) -> None:
        """Record that `epoch` starts at `start_offset`, and remove any conflicting entries."""
        assert epoch >= 0, "a leader epoch must not be negative"
        if self._epochs and epoch == self._epochs[-1] and start_offset >= self._starts[-1]:
            return
        while self._epochs and (self._epochs[-1] >= epoch or self._starts[-1] >= start_offset):
            self._epochs.pop()
            self._starts.pop()
        self._epochs.append(epoch)
        self._starts.append(start_offset)
        self.dirty = True

    def assign_without_batch(self, epoch: int, start_offset: int) -> None:
        """Like `assign`, but do not ask for a checkpoint, because the epoch has no batch yet."""
        was_dirty = self.dirty
        self.assign(epoch, start_offset)
        self.dirty = was_dirty

    def assign_with_batch(self, epoch: int, base_offset: int) -> None:
        """Like `assign`, for a batch at `base_offset`. The first batch of an epoch always asks for
        a checkpoint, because `assign_without_batch` may have added the epoch.
        """
        self.assign(epoch, base_offset)
        if self.latest_start == base_offset:
            self.dirty = True

    def end_offset(self, epoch: int, log_end_offset: int) -> tuple[int, int]:
        """Return (leader epoch, end offset) for the requested `epoch`, as OffsetForLeaderEpoch
        requires.

        The result is normally the largest known epoch that does not exceed `epoch`, and the offset
        at which that epoch ends. The newest epoch ends at `log_end_offset`.

        If `epoch` is older than all known epochs, return `epoch` itself and the start offset of the
        oldest known epoch. If `epoch` is negative or newer than all known epochs, return (-1, -1).
        """
        if epoch < 0 or epoch > self.latest:
            return NO_EPOCH, NO_OFFSET
        if epoch == self.latest:
            return epoch, log_end_offset
        above = bisect_right(self._epochs, epoch)
        known = self._epochs[above - 1] if above else epoch
        return known, self._starts[above]

    def at(self, offset: int) -> int:
        """Return the leader epoch in which `offset` was written, or -1 if it is unknown."""
        above = bisect_right(self._starts, offset)
        return self._epochs[above - 1] if above else NO_EPOCH

    def next_start(self, offset: int, limit: int) -> int:
        """Return the first offset after `offset` at which an epoch starts, but at most `limit`."""
        above = bisect_right(self._starts, offset)
        return min(self._starts[above], limit) if above < len(self._starts) else limit

    def truncate_from_end(self, end_offset: int) -> None:
        """Remove the leader epochs that start at or after `end_offset`, the new log end offset."""
        while self._starts and self._starts[-1] >= end_offset:
            self._epochs.pop()
            self._starts.pop()
            self.dirty = True

    def truncate_from_start(self, start_offset: int) -> None:
        """Remove the leader epochs that end at or before `start_offset`, the new log start offset.

        If the oldest remaining epoch starts before that offset, change its start to that offset.
        """
        below = bisect_right(self._starts, start_offset)
        if below and self._starts[below - 1] < start_offset:
            del self._epochs[: below - 1]
            del self._starts[: below - 1]
            self._starts[0] = start_offset
            self.dirty = True

    def extend_oldest(self, epoch: int, start_offset: int) -> None:
        """Move the start of `epoch` back to `start_offset` if it is the oldest known epoch."""
        if self._epochs and self._epochs[0] == epoch and start_offset < self._starts[0]:
            self._starts[0] = start_offset
            self.dirty = True

    def clear(self) -> None:
        self.dirty = self.dirty or bool(self._epochs)
        self._epochs.clear()
        self._starts.clear()
