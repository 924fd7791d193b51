"""Real `ShareService` workers on simulated machines, with a supervisor and a job history."""

import asyncio
from collections import defaultdict
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from random import Random
from typing import Any, NamedTuple

from minikafka.sim.loop import SimLoop
from minikafka_client import ClientError, CorruptData, ShareRecord, ShareService

JOBS, DEAD, GROUP = "jobs", "jobs.dead", "workers"
LOCK_S = 2.0
IS_WORKER = ContextVar("IS_WORKER", default=False)


class Job(NamedTuple):
    """A job that takes `duration_s`. It then succeeds, raises, raises only once, or crashes."""

    number: int
    duration_s: float
    kind: str = "sound"

    def encode(self) -> bytes:
        return f"{self.number} {self.duration_s!r} {self.kind}".encode()

    @classmethod
    def decode(cls, value: bytes | None) -> Job:
        number, duration_s, kind = (value or b"").decode().split()
        return cls(int(number), float(duration_s), kind)


@dataclass
class Fleet:
    """The workers of one run, and what they have done.

    `calls` has the time and the delivery count of each handler call. `disturbances` has the times
    of the events that take locks away from a worker. `errors` has what has ended a service.
    """

    loop: SimLoop
    bootstrap: str
    random: Random
    options: dict[str, Any]
    services: dict[str, ShareService] = field(default_factory=dict)
    calls: dict[Job, list[tuple[float, int]]] = field(default_factory=lambda: defaultdict(list))
    handled: set[Job] = field(default_factory=set)
    disturbances: list[float] = field(default_factory=list)
    errors: list[ClientError] = field(default_factory=list)
    most_held: int = 0
    is_in_outage: bool = False
    _exits: dict[str, asyncio.Event] = field(default_factory=dict)

    async def supervise(self, name: str) -> None:
        """Run a worker, and restart it whenever it exits."""
        machine = self.loop.machine(name)
        while True:
            self._exits[name] = asyncio.Event()
            machine.start(lambda: self._work(name))
            await self._exits[name].wait()
            machine.crash(power=False)
            await asyncio.sleep(0.05 + 0.5 * self.random.random())

    def kill(self, name: str) -> None:
        self.disturbances.append(self.loop.now)
        self._exits[name].set()

    async def _work(self, name: str) -> None:
        async def handle(record: ShareRecord) -> None:
            job = Job.decode(record.value)
            self.calls[job].append((self.loop.now, record.delivery_count))
            await asyncio.sleep(job.duration_s)
            self.most_held = max(self.most_held, int(service.metrics()["records-held"]))
            if job.kind == "crashing":
                self.kill(name)
                await asyncio.Event().wait()
            is_flaky = job.kind == "flaky" and len(self.calls[job]) == 1
            if self.is_in_outage or is_flaky or job.kind == "failing":
                raise OSError("the job has failed")
            self.handled.add(job)

        IS_WORKER.set(True)
        service: ShareService = ShareService(
            handle,
            self.bootstrap,
            JOBS,
            group=GROUP,
            dead_letter_topic=DEAD,
            stop_signals=(),
            request_timeout_ms=3000,
            **self.options,
        )
        self.services[name] = service
        try:
            with suppress(CorruptData):  # An unreadable batch ends a worker, which then restarts.
                await service.run()
        except ClientError as error:
            self.errors.append(error)
        self._exits[name].set()
