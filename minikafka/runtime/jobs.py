"""Controls work that can pause (see `slices`): starts, checks, shares and cancels it.

Only `runtime` advances a `Steps` generator. Other code calls one with `yield from`, or uses these:

    start_eagerly   runs it up to its first pause, and returns its result or a `Job`
    Job             continues it in the background, shares it among callers, or cancels it
    while_valid     abandons it if a condition no longer holds after a pause
    observing       calls a function after each pause
    restarting      starts it over if its input has changed during a pause

Abandoned work is closed at once, so its `finally` blocks do not wait for the garbage collector.
"""

from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import Protocol

from minikafka.runtime.slices import Steps, Wait, is_slice_over, slice_clock_ns

type Schedule = Callable[[Callable[[], None]], object]
"""Arranges for a function to be called later, as `Turns.add` does."""


class Job[ResultT]:
    """Work that is paused. Continue it either with `run` or with `join`.

    `has_ended` becomes true when the work returns, raises an exception or is cancelled.
    """

    __slots__ = ("_error", "_result", "_steps", "_wait", "has_ended")
    _result: ResultT

    def __init__(self, steps: Steps[ResultT], wait: Wait | None = None) -> None:
        self._steps = steps
        self._wait = wait
        self._error: Exception | None = None
        self.has_ended = False

    def run(self, schedule: Schedule, on_done: Callable[[], object]) -> None:
        """Pass each time slice of the work to `schedule`. Call `on_done` when the `result` is
        ready, which is never if the job is cancelled first.
        """
        schedule(partial(self._run_slice, schedule, on_done))

    def result(self) -> ResultT:
        """Return the result of the finished work, or raise the exception that ended its `run`."""
        if self._error is not None:
            raise self._error
        return self._result

    def join(self) -> Steps[None]:
        """Work on the job until it ends, together with any other callers.

        An error is raised only in the caller that met it. A caller may leave at any time.
        """
        while not self.has_ended:
            wait = self._wait
            yield wait
            if self._wait is wait and not self.has_ended:
                self._advance()

    def cancel(self) -> None:
        """Close the work unless it has ended. The callers of `join` then return."""
        if not self.has_ended:
            self.has_ended = True
            self._steps.close()

    def _advance(self) -> None:
        try:
            self._wait = next(self._steps)
        except StopIteration as end:
            self._result, self.has_ended = end.value, True
        except BaseException:
            self.has_ended = True
            raise

    def _run_slice(self, schedule: Schedule, on_done: Callable[[], object]) -> None:
        if self.has_ended:
            return
        began_ns, wait = slice_clock_ns(), self._wait
        while wait is None:
            try:
                self._advance()
            except Exception as error:  # noqa: BLE001  # `result` raises it.
                self._error = error
            if self.has_ended:
                on_done()
                return
            if (wait := self._wait) is None and is_slice_over(began_ns):
                self.run(schedule, on_done)
                return
        self._wait = None
        wait().add_done_callback(lambda _: self.run(schedule, on_done))


def start_eagerly[ResultT](steps: Steps[ResultT]) -> ResultT | Job[ResultT]:
    """Return the result of `steps` if they finish without a pause, or else the job that remains."""
    try:
        return Job(steps, next(steps))
    except StopIteration as end:
        result: ResultT = end.value
        return result


def while_valid[ResultT](
    steps: Steps[ResultT], is_valid: Callable[[], bool]
) -> Steps[ResultT | None]:
    """Run `steps`, but give up and return None if `is_valid` returns false before any of them."""
    try:
        while is_valid():
            yield next(steps)
    except StopIteration as end:
        result: ResultT = end.value
        return result
    finally:
        steps.close()
    return None


def observing(steps: Steps[object], after_pause: Callable[[], None]) -> Steps[None]:
    """Run `steps`, and call `after_pause` whenever they continue."""
    with closing(steps):
        for wait in steps:
            yield wait
            after_pause()


class Versioned(Protocol):
    """Data whose `version` changes whenever paused work on it becomes invalid."""

    version: int


def restarting[ResultT](
    start: Callable[[], Steps[ResultT]], data: Versioned, before_restart: Callable[[], None]
) -> Steps[ResultT]:
    """Run the steps that `start` returns, and start over if `data` changes during a pause.

    `before_restart` may raise an exception to give up instead.
    """
    while True:
        version, steps = data.version, start()
        try:
            while version == data.version:
                yield next(steps)
        except StopIteration as end:
            result: ResultT = end.value
            return result
        finally:
            steps.close()
        before_restart()
