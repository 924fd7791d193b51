"""Starts the processes of brokers, by forking them where a test cannot tell the difference.

Most of a start is the import of the broker's code, which `fork_server.py` does only once. A forked
process then runs its module as `python -m` does, with the same output, signal handlers and exit
status. A new interpreter starts instead for any other command or directory, after a test has
changed the environment or a limit, and whenever the plugin `forking` has not enabled forks.
"""

import math
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO

from harness.waiting import WaitTimedOut, wait_until

if sys.platform != "win32":
    import resource

PROJECT = Path(__file__).parents[3]
CAN_FORK = sys.platform != "win32"
_CURRENT_TEST = "PYTEST_CURRENT_TEST"


class ForkedProcess:
    """A process that the fork server has started. It has the methods of `subprocess.Popen`."""

    def __init__(self, args: Sequence[str], reports: IO[bytes]) -> None:
        self.args = args
        self.returncode: int | None = None
        self._reports = reports
        self._polling = threading.Lock()
        self.pid = self._parse(reports.readline())
        os.set_blocking(reports.fileno(), False)

    def _parse(self, report: bytes) -> int:
        assert report, f"the fork server has died, so the state of {self.args} is unknown"
        return int(report)

    def poll(self) -> int | None:
        with self._polling:
            if self.returncode is None and (report := self._reports.read(16)) is not None:
                self._reports.close()
                self.returncode = self._parse(report)
            return self.returncode

    def wait(self, timeout: float = math.inf) -> int:
        try:
            wait_until(lambda: self.poll() is not None, timeout_s=timeout, interval_s=0.005)
        except WaitTimedOut:
            raise subprocess.TimeoutExpired(self.args, timeout) from None
        assert self.returncode is not None
        return self.returncode

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            with suppress(ProcessLookupError):  # Its status is on the way.
                os.kill(self.pid, number)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


Process = subprocess.Popen[bytes] | ForkedProcess


class ForkServer:
    """The tests' side of `fork_server.py`, which starts with the first fork."""

    def __init__(self) -> None:
        self.is_enabled = False
        self._inherited: object = None
        self._server: subprocess.Popen[bytes] | None = None
        self._requesting = threading.Lock()

    def adopt_current_conditions(self) -> None:
        """Fork only while the environment and the limits of this process are as they are now.

        If they have changed, the next fork starts a new server.
        """
        if (conditions := _inherited_conditions()) != self._inherited:
            self.close()
            self._inherited = conditions

    def can_run(self, command: Sequence[str], directory: Path) -> bool:
        return (
            self.is_enabled
            and (*command[:2], directory) == (sys.executable, "-m", PROJECT)
            and self._inherited == _inherited_conditions()
        )

    def fork(self, command: Sequence[str], output: IO[bytes]) -> ForkedProcess:
        request = os.fsencode("\0".join([os.environ.get(_CURRENT_TEST, ""), *command[2:]]))
        with self._requesting:
            if self._server is None:
                self._start()
            reading, writing = os.pipe()
            socket.send_fds(self._control, [request], [output.fileno(), writing])
            os.close(writing)
            return ForkedProcess(command, os.fdopen(reading, "rb", buffering=0))

    def _start(self) -> None:
        self._control, theirs = socket.socketpair()
        program = Path(__file__).with_name("fork_server.py")
        with theirs:
            self._server = subprocess.Popen(
                [sys.executable, program, str(theirs.fileno())],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                env=_environment(),
                cwd=PROJECT,
                pass_fds=[theirs.fileno()],
            )

    def close(self) -> None:
        self.is_enabled = False
        if self._server is not None:
            self._control.shutdown(socket.SHUT_WR)  # A fork of this process may have a copy.
            self._control.close()
            self._server.wait()
            self._server = None


FORK_SERVER = ForkServer()


def start_process(command: Sequence[str], directory: Path, output: IO[bytes]) -> Process:
    """Run `command` in `directory`, without input, and with both of its outputs in `output`."""
    if FORK_SERVER.can_run(command, directory):
        return FORK_SERVER.fork(command, output)
    return subprocess.Popen(
        command,
        stdin=subprocess.DEVNULL,
        stdout=output,
        stderr=subprocess.STDOUT,
        env=_environment(),
        cwd=directory,
    )


def _environment() -> dict[str, str]:
    """Return the environment for a broker process.

    KAFKA_ variables are removed because the broker would read them as settings. Bytecode caching is
    enabled because compiling adds 0.12 s to every start.
    """
    return {
        name: value
        for name, value in os.environ.items()
        if not name.startswith("KAFKA_") and name != "PYTHONDONTWRITEBYTECODE"
    }


def _inherited_conditions() -> object:
    """Return what a new child would inherit from this process."""
    os.umask(umask := os.umask(0o022))
    limits = [getattr(resource, name) for name in dir(resource) if name.startswith("RLIMIT_")]
    return (
        _environment() | {_CURRENT_TEST: ""},
        [resource.getrlimit(limit) for limit in limits],
        umask,
        (os.geteuid(), os.getegid(), os.getpid()),
        signal.pthread_sigmask(signal.SIG_BLOCK, ()),
        [each for each in signal.Signals if signal.getsignal(each) is signal.SIG_IGN],
    )
