"""Runs a user's command as a process group that cannot outlive this process. It needs POSIX."""

import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

HAS_PROCESS_GROUPS: Final = sys.platform != "win32"

_GUARD: Final = 'read group && { read _; kill -s KILL -- "-$group"; }'
"""A script that reads a group's id from a pipe, and kills the group when the pipe closes."""


class ProcessGroup:
    """A command and the processes that it starts, such as a shell script and its JVM.

    A guard in a session of its own kills the group if this process dies. The constructor passes
    `options` to `Popen`, and raises OSError if the command cannot be started.
    """

    def __init__(self, command: Sequence[str], **options: Any) -> None:
        start = partial(subprocess.Popen, start_new_session=True, **options)
        self._guard = start(_GUARD, shell=True, stdin=subprocess.PIPE)
        try:
            self._leader = start(command, stdin=subprocess.DEVNULL)
        except BaseException:
            self._guard.communicate()
            raise
        assert self._guard.stdin is not None, "the guard reads a pipe"
        os.write(self._guard.stdin.fileno(), b"%d\n" % self._leader.pid)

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
        """Send SIGKILL to every process of the group, and dismiss the guard.

        This does not wait, because a process of another user, such as sudo, survives it.
        """
        self._signal("SIGKILL")
        self._guard.kill()
        self._guard.communicate()

    def _signal(self, name: str | None) -> bool:
        if sys.platform != "win32":
            with suppress(ProcessLookupError, PermissionError):  # macOS refuses it for zombies.
                os.killpg(self._leader.pid, signal.Signals[name] if name else 0)
                return True
        return False
