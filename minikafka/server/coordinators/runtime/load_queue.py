"""Loads coordinator partitions in turns, so that a short log does not wait for a long one."""

from __future__ import annotations

from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Any

from minikafka.protocol.errors import ErrorCode
from minikafka.runtime.jobs import Job
from minikafka.runtime.slices import run_to_completion

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable

    from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext

_DESCRIPTOR_WAIT_S = 0.1


class LoadQueue:
    """Gives one coordinator a turn in each event loop iteration, to load one piece of its log.

    A coordinator leaves the queue while it waits for the disk.
    """

    __slots__ = ("_loop", "_waiting")

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._waiting: deque[tuple[CoordinatorContext[Any], Job[bool], Callable[[], None]]] = (
            deque()
        )

    def add(self, context: CoordinatorContext[Any]) -> None:
        """Queue a coordinator for loading. If its log is empty, activate it immediately instead."""
        if context.is_empty:
            run_to_completion(context.load_piece())
        else:
            self._load_piece(context)

    def _load_piece(self, context: CoordinatorContext[Any]) -> None:
        def continue_loading() -> None:
            try:
                is_loaded = piece.result()
            except OSError:  # The process is out of file descriptors.
                self._loop.call_later(_DESCRIPTOR_WAIT_S, self._load_piece, context)
            else:
                if not is_loaded:
                    self._load_piece(context)

        piece = Job(context.load_piece())
        piece.run(partial(self._enqueue, context, piece), continue_loading)

    def _enqueue(
        self, context: CoordinatorContext[Any], piece: Job[bool], run_slice: Callable[[], None]
    ) -> None:
        if not self._waiting:
            self._loop.call_soon(self._take_turn)
        self._waiting.append((context, piece, run_slice))

    def _take_turn(self) -> None:
        context, piece, run_slice = self._waiting.popleft()
        if self._waiting:
            self._loop.call_soon(self._take_turn)
        if context.unavailable is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
            run_slice()
        else:
            piece.cancel()
