"""Runs a user's command as a process group that cannot outlive this process. It needs POSIX."""

import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, Final

from minikafka.runtime.interpreter import python_command

HAS_PROCESS_GROUPS: Final = sys.platform != "win32"

_GUARD: Final = """\
import os, sys, time
while os.getppid() == int(sys.argv[1]): time.sleep(0.1)
os.killpg(int(sys.argv[2]), 9)"""


class ProcessGroup:
    """A command and the processes that it starts, such as a shell script and its JVM.

    A guard in a session of its own kills the group if this process dies. The constructor raises
    OSError if the command cannot be started.
    """

    def __init__(
        self,
        command: Sequence[str],
        env: Mapping[str, str],
        cwd: str | os.PathLike[str] | None,
        output: IO[bytes],
    ) -> None:
        def start(words: Sequence[str]) -> subprocess.Popen[bytes]:
            return subprocess.Popen(
                words,
                env=env,
                cwd=cwd,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

        self._leader = start(command)
        try:
            pids = str(os.getpid()), str(self._leader.pid)
            self._guard = start(python_command("-ISc", _GUARD, *pids))
        except BaseException:
            self._signal("SIGKILL")
            raise

    def status(self) -> int | None:
        """Return the exit status of the command's first process, or None while it runs."""
        return self._leader.poll()

    def is_running(self) -> bool:
        """Return whether any process of the group is running."""
        if self.status() is None:
            return True
        if sys.platform != "linux":
            return self._signal(None)
        # A signal also finds zombies, which the first process of a container may never collect.
        for pid in filter(str.isdecimal, os.listdir("/proc")):
            with suppress(FileNotFoundError, ProcessLookupError, PermissionError):
                fields = Path("/proc", pid, "stat").read_bytes().rpartition(b")")[2].split()
                state, group, threads = fields[0], int(fields[2]), int(fields[17])
                if group == self._leader.pid and (state != b"Z" or threads > 1):
                    return True
        return False

    def terminate(self) -> None:
        """Send SIGTERM to every process of the group."""
        self._signal("SIGTERM")

    def kill(self) -> None:
        """Send SIGKILL to every process of the group, and dismiss the guard."""
        self._signal("SIGKILL")
        self._guard.kill()
        self._guard.wait()
        self._leader.wait()

    def _signal(self, name: str | None) -> bool:
        if sys.platform != "win32":
            with suppress(ProcessLookupError, PermissionError):  # macOS refuses it for zombies.
                os.killpg(self._leader.pid, signal.Signals[name] if name else 0)
                return True
        return False
