"""Starts several broker processes, restarts any that exit, and stops them together.

Each broker is started with `--banner`, so it prints to stdout when it is ready. Its stderr goes to
a log file. Each broker runs in a separate session, so Ctrl-C reaches only the supervisor, which
then shuts the brokers down gracefully.
"""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Final

from minikafka.cli.exits import FAILED, OK, USAGE
from minikafka.runtime.line_writer import LineWriter
from minikafka.runtime.parent import call_when_orphaned, stop_signals
from minikafka.runtime.tasks import Scope

_WRONG_SETTINGS: Final = USAGE
_FIRST_DELAY_S: Final = 0.5
_LONGEST_DELAY_S: Final = 10.0
#: The restart delay is reset if a broker has run for at least this long.
_STEADY_S: Final = 10.0
#: How long after the first signal the supervisor kills any remaining brokers.
_STOP_S: Final = 30.0
_TAIL_LINES: Final = 5


class Supervised:
    """A supervised broker, with its command line and the state of its current process."""

    def __init__(self, node_id: int, address: str, command: Sequence[str], output: str) -> None:
        self.node_id = node_id
        self.address = address
        self.output = output
        self.ready = False
        self.was_ready = False
        self.process: subprocess.Popen[bytes] | None = None
        self.started_s = 0.0
        self.delay_s = 0.0
        self._command = list(command)

    def start(self) -> None:
        """Start the broker process. The broker reports on its stdout pipe when it is ready."""
        # The path comes from the command line.
        with open(self.output, "ab") as output:  # noqa: PTH123
            self.process = subprocess.Popen(
                self._command,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=output,
                start_new_session=True,
            )
        self.ready = False

    @property
    def stdout_fd(self) -> int:
        assert self.process is not None
        assert self.process.stdout is not None
        return self.process.stdout.fileno()

    def reap(self) -> int | None:
        """If the broker process has exited, clean up after it and return its exit status. Otherwise
        return None.
        """
        if self.process is None or (code := self.process.poll()) is None:
            return None
        assert self.process.stdout is not None
        self.process.stdout.close()
        self.process = None
        return code

    def tail(self) -> str:
        """Return the last lines of the broker's log file, for use in an error message."""
        with open(self.output, encoding="utf-8", errors="replace") as output:  # noqa: PTH123
            return "".join(output.readlines()[-_TAIL_LINES:])


class Supervisor:
    """Runs a set of broker processes and restarts those that exit.

    `registry` serves a schema registry. It runs from when all brokers are ready until they are told
    to stop.
    """

    def __init__(
        self,
        brokers: Sequence[Supervised],
        data_directory: str,
        registry: Callable[[], Coroutine[Any, Any, object]] | None = None,
    ) -> None:
        self._registry = registry
        self._registry_task: asyncio.Task[object] | None = None
        self._scope = Scope("up", self._on_registry_failure)
        self._brokers = list(brokers)
        self._data_directory = data_directory
        self._stopping = False
        self._code = OK
        self._announced = False
        self._messages = LineWriter(2)  # Writing must not block restarts if nobody reads stderr.

    def run(self, parent: int | None = None) -> int:
        """Start the broker processes and restart any that exit. Return the exit status for
        `minikafka up`.

        All brokers are stopped when a stop signal arrives, when the process `parent` exits, or when
        a broker fails at its first start or rejects its settings.
        """
        return asyncio.run(self._run(parent))

    async def _run(self, parent: int | None) -> int:
        self._loop = asyncio.get_running_loop()
        self._ended: asyncio.Future[None] = self._loop.create_future()
        self._loop.add_signal_handler(signal.SIGCHLD, self._on_child_exit)
        for number in stop_signals():
            self._loop.add_signal_handler(number, self._on_signal, number)
        for broker in self._brokers:
            self._start(broker)
        call_when_orphaned(parent, self._stop)
        try:
            await self._ended
        finally:
            self._kill()
            await self._scope.close()
            self._messages.flush()
        return self._code

    def _start(self, broker: Supervised) -> None:
        if self._stopping:
            return
        broker.start()
        broker.started_s = self._loop.time()
        self._loop.add_reader(broker.stdout_fd, self._on_output, broker, broker.stdout_fd)

    def _on_output(self, broker: Supervised, descriptor: int) -> None:
        if not os.read(descriptor, 65_536):
            self._loop.remove_reader(descriptor)
            return
        if broker.ready:
            return  # Ignore the remaining lines of the banner.
        broker.ready = True
        if broker.was_ready and self._announced:
            self._log(f"broker {broker.node_id} is back")
        broker.was_ready = True
        if not self._announced and all(each.ready for each in self._brokers):
            self._announced = True
            addresses = ",".join(each.address for each in self._brokers)
            count = len(self._brokers)
            what = f"{count} brokers listen" if count > 1 else "1 broker listens"
            sys.stdout.write(
                f"minikafka: {what} on {addresses}; data in {self._data_directory}. "
                "Press Ctrl-C to stop.\n"
            )
            sys.stdout.flush()
            if self._registry is not None and not self._stopping:
                self._registry_task = self._scope.spawn(self._registry(), "registry")

    def _on_registry_failure(self, _: str, error: BaseException) -> None:
        self._log(f"the schema registry has failed: {error}")
        self._code = FAILED
        self._stop()

    def _on_child_exit(self) -> None:
        for broker in self._brokers:
            if broker.process is None:
                continue
            descriptor = broker.stdout_fd
            pid = broker.process.pid
            # The reader may still be registered, because it may not have seen end-of-file yet.
            if broker.process.poll() is not None:
                self._loop.remove_reader(descriptor)
                code = broker.reap()
                assert code is not None
                self._handle_exit(broker, pid, code)
        if self._stopping and all(broker.process is None for broker in self._brokers):
            self._end()

    def _handle_exit(self, broker: Supervised, pid: int, code: int) -> None:
        if self._stopping:
            return
        how = f"was killed by {_signal_name(-code)}" if code < 0 else f"exited with status {code}"
        who = f"broker {broker.node_id} (pid {pid}) {how}"
        if code == _WRONG_SETTINGS or not broker.was_ready:
            self._log(f"{who}; the last lines of {broker.output} are:\n{broker.tail()}")
            self._code = USAGE if code == _WRONG_SETTINGS else FAILED
            self._stop()
            return
        lived_s = self._loop.time() - broker.started_s
        if lived_s >= _STEADY_S:
            broker.delay_s = 0.0
        self._log(f"{who}; restarting" + (f" in {broker.delay_s} s" if broker.delay_s else ""))
        self._loop.call_later(broker.delay_s, self._start, broker)
        broker.delay_s = min(max(_FIRST_DELAY_S, broker.delay_s * 2), _LONGEST_DELAY_S)

    def _on_signal(self, number: int) -> None:
        if not self._stopping:
            self._stop()
        elif number != signal.SIGHUP:  # Closing a terminal sends SIGHUP twice.
            self._kill()

    def _stop(self) -> None:
        """Send SIGTERM to all brokers, so that they shut down gracefully. Brokers that are still
        running after 30 seconds are killed.
        """
        self._stopping = True
        if self._registry_task is not None:
            self._registry_task.cancel()
        for broker in self._brokers:
            if broker.process is not None:
                broker.process.terminate()
        self._loop.call_later(_STOP_S, self._kill)
        if all(broker.process is None for broker in self._brokers):
            self._end()

    def _kill(self) -> None:
        for broker in self._brokers:
            if broker.process is not None:
                broker.process.kill()

    def _end(self) -> None:
        if not self._ended.done():
            self._ended.set_result(None)

    def _log(self, what: str) -> None:
        self._messages.write(f"minikafka up: {what}\n".encode(errors="backslashreplace"))


def _signal_name(number: int) -> str:
    return signal.Signals(number).name
