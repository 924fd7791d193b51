"""An asyncio task with a deterministic hash."""

import asyncio
from collections.abc import Coroutine
from contextvars import Context
from typing import Any


class SimTask(asyncio.Task[Any]):
    """A task that hashes by its sequence number, so that sets of tasks have the same order in every
    run.
    """

    def __init__(
        self,
        coroutine: Coroutine[Any, Any, Any],
        number: int,
        *,
        loop: asyncio.AbstractEventLoop,
        name: str | None,
        context: Context | None,
    ) -> None:
        self.number = number
        super().__init__(coroutine, loop=loop, name=name or f"task-{number}", context=context)

    def __hash__(self) -> int:
        return self.number

    def __eq__(self, other: object) -> bool:
        return self is other
