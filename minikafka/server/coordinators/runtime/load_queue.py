"""Loads coordinator partitions in turns, so that a short log does not wait for a long one."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Any

from minikafka.protocol.errors import ErrorCode
from minikafka.runtime.slices import Steps, is_slice_over, run_to_completion, slice_clock_ns

if TYPE_CHECKING:
    import asyncio

    from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext

_DESCRIPTOR_WAIT_S = 0.1


class LoadQueue:
    """Gives one coordinator a turn in each event loop iteration, to load one piece of its log.

    A coordinator leaves the queue while it waits for the disk.
    """

    __slots__ = ("_loop", "_waiting")

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._waiting: deque[tuple[CoordinatorContext[Any], Steps[bool]]] = deque()

    def add(self, context: CoordinatorContext[Any]) -> None:
        """Queue a coordinator for loading. If its log is empty, activate it immediately instead."""
        if context.is_empty:
            run_to_completion(context.load_piece())
        else:
            self._enqueue(context, context.load_piece())

    def _enqueue(self, context: CoordinatorContext[Any], piece: Steps[bool]) -> None:
        if not self._waiting:
            self._loop.call_soon(self._take_turn)
        self._waiting.append((context, piece))

    def _take_turn(self) -> None:
        context, piece = self._waiting.popleft()
        if self._waiting:
            self._loop.call_soon(self._take_turn)
        if context.unavailable is not ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
            return
        began_ns = slice_clock_ns()
        try:
            while (wait := next(piece)) is None:
                if is_slice_over(began_ns):
                    self._enqueue(context, piece)
                    return
        except StopIteration as end:
            if not end.value:
                self._enqueue(context, context.load_piece())
        except OSError:  # The process is out of file descriptors.
            self._loop.call_later(_DESCRIPTOR_WAIT_S, self._enqueue, context, context.load_piece())
        else:
            wait().add_done_callback(lambda _: self._enqueue(context, piece))
