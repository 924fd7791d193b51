"""Records the blocking calls that a disk's worker threads are executing, so that the watchdog can
see which of them are slow.
"""

from collections.abc import Callable
from typing import TypeVar

ResultT = TypeVar("ResultT")


class DiskCall:
    """One blocking call on the file or directory `path`. Calls are compared by identity.

    `operation` is a verb for the log, such as "flush".
    """

    __slots__ = ("operation", "path")

    def __init__(self, operation: str, path: str) -> None:
        self.operation = operation
        self.path = path


class DiskCalls:
    """The calls that are in progress on one disk. Any thread may use this object."""

    __slots__ = ("_pending",)

    def __init__(self) -> None:
        self._pending: dict[DiskCall, None] = {}

    def run(
        self, operation: str, path: str, work: Callable[..., ResultT], *arguments: object
    ) -> ResultT:
        """Return `work(*arguments)`, and list the call as pending while it runs.

        Call this in the worker thread, so that the time in the thread's queue does not count.
        """
        call = DiskCall(operation, path)
        self._pending[call] = None
        try:
            return work(*arguments)
        finally:
            del self._pending[call]

    def pending(self) -> list[DiskCall]:
        """Return the calls in progress, oldest first."""
        return list(self._pending.copy())
