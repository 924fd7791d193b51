"""Shares one sliced job among many callers, or one time slice among many jobs (see `slices`)."""

import asyncio
from collections import deque
from functools import partial

from minikafka.runtime.slices import Steps, Wait, run_in_slices


class SharedSteps:
    """A job that several callers need. It is done once, by whichever of them is running."""

    __slots__ = ("_steps", "_wait", "has_ended")

    def __init__(self, steps: Steps[None]) -> None:
        self._steps = steps
        self._wait: Wait | None = None
        self.has_ended = False

    def join(self) -> Steps[None]:
        """Work on the job until it ends. An error is raised only in the caller that met it."""
        while not self.has_ended:
            wait = self._wait
            yield wait
            if self._wait is wait and not self.has_ended:
                self.has_ended = True  # This stays set if the step raises or was the last one.
                try:
                    self._wait = next(self._steps)
                except StopIteration:
                    return
                self.has_ended = False


class StepQueue:
    """Runs any number of generators in turns, so that together they take one slice per event loop
    iteration. The generators must handle their own errors.
    """

    __slots__ = ("_ready",)

    def __init__(self) -> None:
        self._ready: deque[Steps[None]] = deque()

    def add(self, steps: Steps[None]) -> None:
        """Run `steps`, starting after this call has returned."""
        if not self._ready:
            asyncio.get_running_loop().call_soon(run_in_slices, self._take_turns())
        self._ready.append(steps)

    def _resume(self, steps: Steps[None], _: object) -> None:
        self.add(steps)

    def _take_turns(self) -> Steps[None]:
        ready = self._ready
        while True:
            try:
                wait = next(ready[0])
            except StopIteration:
                ready.popleft()
            else:
                if wait is None:
                    ready.rotate(-1)
                else:
                    wait().add_done_callback(partial(self._resume, ready.popleft()))
            if not ready:
                return
            yield
