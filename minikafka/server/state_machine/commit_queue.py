"""A queue of entries that wait, in log order, for their records to be committed."""

from collections import deque
from collections.abc import Iterator


class CommitQueue[T]:
    """A FIFO queue in which each entry waits for the high watermark to reach its end offset.

    The end offsets of the entries never decrease, so entries leave the queue in the order in which
    they were added.
    """

    __slots__ = ("_waiting",)

    def __init__(self) -> None:
        self._waiting: deque[tuple[int, T]] = deque()

    def __len__(self) -> int:
        return len(self._waiting)

    @property
    def first(self) -> T:
        return self._waiting[0][1]

    def add(self, end_offset: int, entry: T) -> None:
        """Add an entry, such as a pending response, that waits in the queue until all log records
        below `end_offset` are committed.
        """
        waiting = self._waiting
        assert not waiting or waiting[-1][0] <= end_offset, "end offsets must not decrease"
        waiting.append((end_offset, entry))

    def take(self) -> T:
        return self._waiting.popleft()[1]

    def take_committed(self, high_watermark: int) -> list[T]:
        """Remove and return the queued entries whose log records are all below the high watermark,
        oldest first.
        """
        waiting = self._waiting
        taken = []
        while waiting and waiting[0][0] <= high_watermark:
            taken.append(waiting.popleft()[1])
        return taken

    def truncate(self, end_offset: int) -> None:
        """Discard the queued entries that wait for records at or after `end_offset`, because the
        log has been truncated to that offset.
        """
        waiting = self._waiting
        while waiting and waiting[-1][0] > end_offset:
            waiting.pop()

    def __iter__(self) -> Iterator[T]:
        return (entry for _, entry in self._waiting)

    def take_all(self) -> list[T]:
        taken = [entry for _, entry in self._waiting]
        self._waiting.clear()
        return taken
