"""Starts and controls the fork server, a helper process that forks the nodes of test clusters."""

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
    """A helper process with the broker's code preloaded, from which clusters fork their nodes.

    Pass the same launcher to several clusters as `Cluster(launcher=...)` to make them start faster,
    and call `close` when you are done. The constructor does not wait for the helper process to
    become ready.

    Raises:
        ClusterError: The platform is Windows, or blockbuster forbids starting a process inside an
            event loop.
    """

    @real_files()
    def __init__(self) -> None:
        if sys.platform == "win32":
            raise ClusterError("minikafka's broker needs Linux or macOS; on Windows, use WSL.")
        # The fork server runs without `site` and most PYTHON… variables, because the test run's
        # coverage hooks, warning filters and -O should not apply to the broker.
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
                # The fork server must survive a signal to the test's process group in order to
                # clean up.
                start_new_session=True,
            )
        self._socket = ours
        self._channel = ControlChannel(ours)
        self._lock = threading.Lock()

    def call(self, command: str, *arguments: object, descriptors: Sequence[int] = ()) -> Any:
        """Call a method of `ForkServer` in the helper process. This is for the test kit's internal
        use.

        Args:
            command: The name of the method.
            *arguments: The method's arguments, which must be serializable with msgpack.
            descriptors: File descriptors to pass along with the call.

        Returns:
            The method's result.

        Raises:
            ClusterError: The helper process has exited or does not reply.
        """
        with self._lock:
            try:
                self._channel.send(command, *arguments, descriptors=descriptors)
                return self._channel.receive()
            except OSError as error:
                raise ClusterError(
                    f"cannot reach the fork server (see stderr for details): {error}"
                ) from error

    def close(self) -> None:
        """Stop the helper process, and wait until it has killed its nodes and removed
        their files.
        """
        if self._process.poll() is None:
            # Unlike close, this also affects forked copies of the socket.
            self._socket.shutdown(socket.SHUT_WR)
        self._channel.close()
        self._process.wait()
