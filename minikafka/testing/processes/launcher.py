"""The test process's handle on a fork server."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Sequence
from typing import Any, Final

import minikafka
from minikafka.testing.errors import ClusterError
from minikafka.testing.ipc.control import ControlChannel
from minikafka.testing.other_tools import real_files

_PROGRAM: Final = """\
import gc, sys; gc.disable(); sys.path += sys.argv[3:]
from minikafka.testing.processes.fork_server import main; main(*sys.argv[1:3])"""
_PASSED_ON: Final = ("PYTHONHOME", "PYTHONDONTWRITEBYTECODE", "PYTHONPYCACHEPREFIX")


class Launcher:
    """Starts a fork server, without waiting for it. Any number of clusters may share one."""

    @real_files()
    def __init__(self) -> None:
        if sys.platform == "win32":
            raise ClusterError("minikafka's broker needs Linux or macOS; on Windows, use WSL.")
        # No `site` and no PYTHON… variables: the test run's coverage hooks, warning filters and
        # -O are not meant for the broker.
        environment = {
            name: value
            for name, value in os.environ.items()
            if name in _PASSED_ON or not name.startswith("PYTHON")
        }
        paths = [os.path.dirname(minikafka.__path__[0]), *map(str, sys.path)]
        arguments = [str(os.getpid()), tempfile.gettempdir(), *paths]
        ours, theirs = socket.socketpair()
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-S", "-P", "-c", _PROGRAM, *arguments],
                stdin=theirs.fileno(),
                stdout=subprocess.DEVNULL,
                env=environment,
                # It must outlive a signal to the test's process group, to clean up.
                start_new_session=True,
            )
        self._socket = ours
        self._channel = ControlChannel(ours)
        self._lock = threading.Lock()

    def call(self, command: str, *arguments: object, descriptors: Sequence[int] = ()) -> Any:
        """Call a method of `ForkServer`. Raises ClusterError."""
        with self._lock:
            try:
                self._channel.send(command, *arguments, descriptors=descriptors)
                return self._channel.receive()
            except OSError as error:
                raise ClusterError(f"cannot reach the fork server, see stderr: {error}") from error

    def close(self) -> None:
        """Return when all its nodes and files are gone."""
        if self._process.poll() is None:
            self._socket.shutdown(socket.SHUT_WR)  # also for forked copies of this process
        self._channel.close()
        self._process.wait()
