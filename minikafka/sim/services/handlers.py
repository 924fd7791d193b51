"""Finds the lines of an application's own code at which its tasks are waiting."""

import asyncio
import sys
from collections.abc import Iterator
from pathlib import PurePath
from typing import Any, Final

from minikafka.sim.process import Process

_LIBRARIES: Final = sys.stdlib_module_names | {"minikafka", "minikafka_client"}


class HandlerWatch:
    """Tells a process's work on records from its waits for records. Create it while that is idle.

    A task counts as a handler if it waits at a place where no task waited while the process was
    idle. This needs no knowledge of how the application reads and distributes its records.
    """

    def __init__(self, process: Process) -> None:
        self._process = process
        self._idle = {_location(task) for task in process.tasks} | {""}
        self._previous: dict[asyncio.Task[Any], str] = {}

    def waiting(self) -> dict[asyncio.Task[Any], str]:
        """Return the place at which each handler is waiting."""
        places = ((task, _location(task)) for task in self._process.tasks)
        return {task: place for task, place in places if place not in self._idle}

    def has_advanced(self) -> bool:
        """Return whether a handler has reached another `await` since the previous call."""
        previous, self._previous = self._previous, self.waiting()
        return not self._previous.items() <= previous.items()

    def describe(self) -> str:
        """Return a phrase for the timeline, or an empty string if no handler is waiting."""
        places = dict.fromkeys(self.waiting().values())
        return f" at {', '.join(places)}" if places else ""


def _location(task: asyncio.Task[Any]) -> str:
    return " > ".join(_own_lines(task.get_coro()))


def _own_lines(coroutine: Any) -> Iterator[str]:
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        if frame.f_globals.get("__name__", "").partition(".")[0] not in _LIBRARIES:
            yield f"{PurePath(frame.f_code.co_filename).name}:{frame.f_lineno}"
        coroutine = coroutine.cr_await
