"""Stalls of a simulated disk, during which its operations hang and then succeed."""

from collections.abc import Callable
from typing import NamedTuple

from minikafka.runtime.disk.calls import DiskCall


class Stall(NamedTuple):
    """A stall of the paths that begin with `path`, until the virtual time `until_s`.

    Flushes always hang. With `blocks_writes`, appends also block the process, as they do when the
    kernel waits for the journal or has too many dirty pages.
    """

    until_s: float
    path: str = ""
    blocks_writes: bool = False


class DiskStalls:
    """The stalls of one disk.

    `now_s` returns the virtual time that the disk's process has reached. `on_hang` is called with
    each call that hangs, and with the time at which the call will return.
    """

    def __init__(self) -> None:
        self.now_s: Callable[[], float] = lambda: 0.0
        self.on_hang: Callable[[DiskCall, float], None] = lambda call, until_s: None
        self.injected: list[Stall] = []

    def end_s(self, operation: str, path: str) -> float:
        """Return the virtual time before which this operation cannot complete."""
        ends_s = (
            each.until_s
            for each in self.injected
            if path.startswith(each.path) and (operation != "append" or each.blocks_writes)
        )
        return max(ends_s, default=0.0)

    def hang(self, operation: str, path: str) -> float:
        """Start an operation, and return for how many seconds it hangs."""
        if not self.injected or (until_s := self.end_s(operation, path)) <= self.now_s():
            return 0.0
        self.on_hang(DiskCall(operation, path), until_s)
        return until_s - self.now_s()
