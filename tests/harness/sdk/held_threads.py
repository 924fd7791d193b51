"""Holds a thread at a line of the SDK while another thread acts, as a thread switch there would.

The held thread continues only when the other one has finished. No pause decides the order, and
code that makes one thread wait for the other, as a lock would, fails the test.
"""

import sys
import threading
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any

from harness.waiting import TIMEOUT_S
from minikafka.runtime.threads import ThreadFuture

Action = Callable[[], object]


def in_thread(action: Action) -> ThreadFuture[object]:
    """Call `action` in a daemon thread, so that a call that hangs cannot prevent the exit."""
    outcome: ThreadFuture[object] = ThreadFuture()
    threading.Thread(target=outcome.complete_with, args=[action], daemon=True).start()
    return outcome


class Holds:
    """Remembers at which lines of the modules or packages in `prefixes` a thread was held."""

    def __init__(self, *prefixes: str) -> None:
        self._prefixes = tuple(f"minikafka_client.{each}" for each in prefixes)
        self._seen: set[str] = set()

    def __iter__(self) -> Iterator[Callable[[Action, Action], None]]:
        """Yield `at_next_line` until a round finds no new line."""
        count = -1
        while count < (count := len(self._seen)):
            yield self.at_next_line

    def at_next_line(self, action: Action, meanwhile: Action) -> None:
        """Call `action`, and `meanwhile` at its first new line, or afterwards if it has none."""
        if not self._run(action, meanwhile, at_most=1):
            meanwhile()

    def at_every_line(self, action: Action, meanwhile: Action) -> None:
        """Call `action` once, and `meanwhile` at each of its new lines."""
        self._run(action, meanwhile, at_most=sys.maxsize)

    def _run(self, action: Action, meanwhile: Action, at_most: int) -> int:
        def trace(frame: FrameType, event: str, _: object) -> Any:
            module = frame.f_globals.get("__name__", "")
            if len(errors) == at_most or any(errors) or not module.startswith(self._prefixes):
                return None
            if event == "line" and (line := f"{module}:{frame.f_lineno}") not in self._seen:
                self._seen.add(line)
                print("holding a thread at", line)  # noqa: T201  # pytest shows it on failure.
                errors.append(in_thread(meanwhile).exception(TIMEOUT_S))
            return trace

        errors: list[BaseException | None] = []
        previous = sys.gettrace()
        sys.settrace(trace)
        try:
            action()
        finally:
            sys.settrace(previous)
        assert self._seen, f"the action ran no line of {self._prefixes}"
        if errors and errors[-1] is not None:
            raise errors[-1]
        return len(errors)
