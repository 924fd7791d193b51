"""Runs one instance of a service on its own machine, and restarts it as a service manager does."""

import asyncio
from collections.abc import Awaitable, Callable
from signal import SIG_DFL, SIGTERM
from typing import Final

from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import between

ErrorTypes = type[Exception] | tuple[type[Exception], ...]

_GRACE_PERIOD_S: Final = 30.0
_FAILURES_MAX: Final = 5


class Supervisor:
    """Keeps a process that runs `main` alive, until `main` returns without having been signalled.

    An exception of the types `restart_on` restarts the process. Any other exception is passed to
    `fail`, and so is the last exception of a process that keeps failing.
    """

    def __init__(
        self,
        cluster: SimCluster,
        name: str,
        main: Callable[[], Awaitable[object]],
        restart_on: ErrorTypes,
        fail: Callable[[BaseException], None],
    ) -> None:
        self.name = name
        self.machine = cluster.loop.machine(name)
        self.is_finished = False
        self.failure_count = 0
        self._loop = cluster.loop
        self._log = cluster.findings.log_event
        self._main = main
        self._restart_on = restart_on
        self._fail = fail
        self._random = cluster.loop.stream(f"supervisor {name}").random
        self._start()

    def crash(self, event: str, *, power: bool = False) -> None:
        """End the process at once, add `event` to the timeline, and schedule the restart."""
        if self.process.dead:
            return
        self._log(f"{self.name} {event}")
        self.machine.crash(power)
        if not self.is_finished:
            self._loop.at(self._loop.now + between(self._random, 0.1, 1.0), self._start)

    async def terminate(self) -> None:
        """Send SIGTERM, and kill the process if it outlives the grace period."""
        process, deadline_s = self.process, self._loop.now + _GRACE_PERIOD_S
        self._loop.post(process, self._handle_sigterm)
        while not process.dead:
            if self._loop.now > deadline_s:
                self.crash(f"is killed, {_GRACE_PERIOD_S:g} s after SIGTERM")
            await asyncio.sleep(0.1)

    def _handle_sigterm(self) -> None:
        self._log(f"{self.name} receives SIGTERM")
        self._is_signalled = True
        handler = self.process.signal_handlers.get(SIGTERM, SIG_DFL)
        if handler == SIG_DFL:
            self.crash("dies, because it does not handle SIGTERM")
        elif callable(handler):
            try:
                handler(SIGTERM, None)
            except SystemExit:
                self.crash("exits")

    def _start(self) -> None:
        self._log(f"{self.name} starts")
        self._is_signalled = False
        self.machine.start(self._run)
        assert self.machine.process is not None, "the machine has just started a process"
        self.process = self.machine.process

    async def _run(self) -> None:
        try:
            await self._main()
        except (asyncio.CancelledError, SystemExit) as error:
            self.failure_count += not self._is_signalled
            self.crash("exits")
            if self.failure_count >= _FAILURES_MAX:
                self._fail(RuntimeError(f"{self.name} keeps exiting with {error!r}"))
        except Exception as error:  # noqa: BLE001  # it restarts the service or fails the test
            if not self.process.dead:
                self._handle_failure(error)
        else:
            self.is_finished = not self._is_signalled
            self.crash("exits")

    def _handle_failure(self, error: Exception) -> None:
        self.failure_count += 1
        self.crash(f"fails with {type(error).__name__}: {error}")
        _, unexpected = ExceptionGroup("", [error]).split(self._restart_on)
        if unexpected is not None or self.failure_count >= _FAILURES_MAX:
            self._fail(error)
