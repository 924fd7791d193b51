"""Simulates the threads that flush the files of logs side by side.

Each file or directory has its own thread while it is being flushed. Its flushes therefore never
overlap, and those of different files end in random order.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from minikafka.runtime.disk.write_errors import WriteErrors
from minikafka.sim.device import SimDevice
from minikafka.sim.disk_jobs import DiskJobs
from minikafka.sim.disk_thread import DiskThread, Job
from minikafka.sim.errors import ProcessGone
from minikafka.sim.file import SimFile


class FlushRounds:
    """The flushes of one process that `Disk.flush_together` has started."""

    __slots__ = ("_disk", "_errors", "_jobs", "_threads")

    def __init__(self, disk: SimDevice, jobs: DiskJobs, errors: WriteErrors) -> None:
        self._disk = disk
        self._jobs = jobs
        self._errors = errors
        self._threads: dict[str, DiskThread] = {}

    async def run(self, targets: Sequence[SimFile | str]) -> list[Exception | None]:
        """Flush open files and paths, and return each one's error or None."""
        paths = [each if isinstance(each, str) else each.path for each in targets]
        order = list(range(len(targets)))
        self._disk.flush_order.shuffle(order)  # Without latency, they also end in this order.
        jobs = {index: self._start(paths[index], targets[index]) for index in order}
        await _wait_for(list(jobs.values()))
        outcomes: list[Exception | None] = []
        for _, job in sorted(jobs.items()):
            if isinstance(job.error, ProcessGone):
                raise job.error
            outcomes.append(job.error if isinstance(job.error, OSError) else None)
        self._errors.fill_in(paths, outcomes)
        return outcomes

    def _start(self, path: str, target: SimFile | str) -> Job:
        if path not in self._threads:
            self._threads[path] = DiskThread(self._disk)
        thread = self._threads[path]
        if not isinstance(target, str):
            steps = target.flush_steps()
        elif (waiting := thread.last_job) and not waiting.started:
            return waiting  # As on the real disk, a flush that begins later covers this one.
        else:
            steps = self._jobs.sync_path(path)
        job = thread.start(self._keeping_error(steps))
        job.future.add_done_callback(partial(self._ended, path))
        return job

    def _keeping_error(self, steps: Iterator[float]) -> Iterator[float]:
        try:
            yield from steps
        except OSError as error:
            self._errors.keep(error)
            raise

    def _ended(self, path: str, future: asyncio.Future[None]) -> None:
        future.exception()  # Otherwise, asyncio logs it. The job has it too.
        if path in self._threads and self._threads[path].last_job is None:
            del self._threads[path]

    async def wait(self) -> None:
        """Wait until the flushes that have already started have ended."""
        await _wait_for([job for each in self._threads.values() if (job := each.last_job)])

    def finish(self, stall: Callable[[float], None]) -> None:
        """Finish all flushes synchronously, and call `stall` to block the process meanwhile."""
        for thread in self._threads.values():
            thread.finish(stall)


async def _wait_for(jobs: Sequence[Job]) -> None:
    for job in jobs:
        if not job.ended:
            await asyncio.wait([job.future])  # A cancelled caller must not cancel the future.
