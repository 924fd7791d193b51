"""Simulates a background disk thread with the timers of the running event loop.

A job is an iterator that yields the seconds until its next step. If the task that awaits a job is
cancelled, the job continues, as work in a real thread does.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterator

from minikafka.runtime.disk.write_errors import WriteErrors
from minikafka.sim.device import SimDevice
from minikafka.sim.errors import ProcessGone


class Job:
    """A job for the simulated disk thread: an iterator that performs its steps, and a future that
    completes after the last step.

    If a job is marked `exclusive` and has already started, synchronous disk calls must wait until
    it has finished.
    """

    __slots__ = ("ended", "error", "exclusive", "future", "started", "steps")

    def __init__(
        self, steps: Iterator[float], future: asyncio.Future[None], exclusive: bool
    ) -> None:
        self.steps = steps
        self.future = future
        self.exclusive = exclusive
        self.started = False
        self.ended = False
        self.error: BaseException | None = None

    def end(self, error: BaseException | None) -> None:
        """Mark a disk job as finished, and complete its future with `error`, or successfully if
        `error` is None. A cancelled future is left unchanged.
        """
        self.ended, self.error = True, error
        if not self.future.done():
            if error is None:
                self.future.set_result(None)
            else:
                self.future.set_exception(error)


class DiskThread:
    """Runs disk jobs one at a time, in the order of submission.

    `write_errors` has the errors of the jobs whose callers were cancelled.
    """

    __slots__ = ("_disk", "_generation", "_jobs", "_timer", "write_errors")

    def __init__(self, disk: SimDevice) -> None:
        """Create a thread of the current process. Its jobs end with the next crash of `disk`."""
        self._disk = disk
        self._generation = disk.generation
        self._jobs: deque[Job] = deque()
        self._timer: asyncio.Handle | None = None
        self.write_errors = WriteErrors()

    async def run(self, steps: Iterator[float], exclusive: bool = False) -> None:
        """Queue a disk job behind all earlier jobs, and wait until it has finished.

        `steps` performs the job and yields the duration of each step. An `OSError` or `ProcessGone`
        from a step is raised to the caller.
        """
        job = self.start(steps, exclusive)
        try:
            await job.future
        except asyncio.CancelledError:
            self.write_errors.keep(job.error)  # The job may have just ended.
            raise

    def start(self, steps: Iterator[float], exclusive: bool = False) -> Job:
        """Queue a disk job behind all earlier jobs."""
        loop = asyncio.get_running_loop()
        job = Job(steps, loop.create_future(), exclusive)
        self._jobs.append(job)
        if len(self._jobs) == 1:
            self._timer = loop.call_soon(self._run_next_step, loop)
        return job

    @property
    def last_job(self) -> Job | None:
        """The job that will end last, or None if the thread is idle."""
        return self._jobs[-1] if self._jobs else None

    def run_now(self, steps: Iterator[float], stall: Callable[[float], None]) -> None:
        """Run a disk job synchronously, and call `stall` with each step's duration to block the
        process.

        If a background job that is marked `exclusive` is in progress, finish that job first.
        """
        self.finish_exclusive(stall)
        for seconds in steps:
            stall(seconds)

    def finish(self, stall: Callable[[float], None]) -> None:
        """Run all queued disk jobs synchronously, and call `stall` with each step's duration to
        block the process.
        """
        while self._jobs:
            stall(self._step() or 0.0)

    def finish_exclusive(self, stall: Callable[[float], None]) -> None:
        """Finish the current job synchronously if it has already started and is marked `exclusive`,
        which means that synchronous disk calls must wait for it.
        """
        job = self._jobs[0] if self._jobs else None
        while job is not None and job.exclusive and job.started and not job.ended:
            stall(self._step() or 0.0)

    def _run_next_step(self, loop: asyncio.AbstractEventLoop) -> None:
        """Run one step of the oldest queued job, and schedule the next step."""
        self._timer = None
        if not self._jobs:
            return  # A synchronous call has already finished the job.
        seconds = self._step()
        if self._jobs:
            if seconds:
                self._timer = loop.call_later(seconds, self._run_next_step, loop)
            else:
                self._timer = loop.call_soon(self._run_next_step, loop)

    def _step(self) -> float | None:
        """Run one step of the oldest queued disk job. Return the seconds until its next step, or
        None if the job has finished or failed.
        """
        job = self._jobs[0]
        job.started = self._disk.is_in_thread = True
        try:
            self._disk.require_alive(self._generation)
            return next(job.steps)
        except StopIteration:
            job.end(None)
        except (OSError, ProcessGone) as error:
            job.end(error)
            if job.future.cancelled():
                self.write_errors.keep(error)
        finally:
            self._disk.is_in_thread = False
        self._jobs.popleft()
        return None
