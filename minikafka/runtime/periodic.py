"""Periodic work that can take longer than one iteration of the event loop.

The clock schedules the rounds, so no exception in one round can prevent the next. A round is
skipped if the previous one is still running.
"""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from minikafka.runtime.clock import AgeClock
from minikafka.runtime.slices import Steps, run_in_slices
from minikafka.runtime.tasks import Scope


def repeat_in_slices(
    clock: AgeClock,
    interval_ms: int,
    work: Callable[[], Steps[None]],
    *,
    first_ms: int | None = None,
) -> None:
    """Run `work()` in slices every `interval_ms`. `first_ms` overrides the first delay."""
    is_running = False

    def run() -> Steps[None]:
        nonlocal is_running
        if is_running:
            return
        is_running = True
        try:
            yield from work()
        finally:
            is_running = False

    clock.call_every(interval_ms, lambda: run_in_slices(run()), first_ms=first_ms)


def repeat_in_task(
    clock: AgeClock,
    interval_ms: int,
    work: Callable[[], Coroutine[Any, Any, None]],
    *,
    scope: Scope,
    name: str,
    first_ms: int | None = None,
) -> None:
    """Run `work()` in a task every `interval_ms`. `first_ms` overrides the first delay."""
    task: asyncio.Task[None] | None = None

    def start() -> None:
        nonlocal task
        if task is None or task.done():
            task = scope.spawn(work(), name)

    clock.call_every(interval_ms, start, first_ms=first_ms)
