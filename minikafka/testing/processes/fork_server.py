"""The process that forks the nodes and cleans up after the test process.

The fork server has the broker's code imported but runs no thread or event loop. Forking is
therefore safe, and a node starts without importing anything. When the test process exits for any
reason, the fork server kills the nodes and removes their files. If the fork server is killed too,
the next one removes the files.
"""

from __future__ import annotations

import fcntl
import gc
import os
import select
import signal
import socket
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

from minikafka.runtime.clock import WallClock
from minikafka.runtime.entropy import random_source
from minikafka.runtime.local_disk import remove_paths
from minikafka.testing.ipc.control import READ_BYTES, new_unpacker, pack
from minikafka.testing.node.main import run_node

_PREFIX: Final = "minikafka-testing-"
_LOCKED: Final = "locked"
"""The name of a marker file that a fork server creates after it has locked its directory. If the
marker exists but the directory is not locked, that fork server has died.
"""
_PARENT_CHECK_S: Final = 0.25


class ForkServer:
    """Owns the node processes and the temporary directory that contains their files."""

    def __init__(self, control: socket.socket, temporary: str) -> None:
        self._control = control
        self._children: set[int] = set()
        self._descriptors: list[int] = []
        self._directory = f"{temporary}/{_PREFIX}{random_source().getrandbits(64):016x}"
        os.mkdir(self._directory, 0o700)
        fcntl.flock(os.open(self._directory, os.O_RDONLY), fcntl.LOCK_EX)
        open(f"{self._directory}/{_LOCKED}", "x").close()

    def serve(self, parent: int) -> None:
        """Execute the commands of the test process until its control socket closes or the process
        with the pid `parent` exits.
        """
        unpacker = new_unpacker()
        # The parent's pid is polled, because children of the test process may keep the channel
        # open.
        while os.getppid() == parent:
            if not select.select([self._control], [], [], _PARENT_CHECK_S)[0]:
                continue
            data, descriptors, _, _ = socket.recv_fds(self._control, READ_BYTES, 1)
            if not data:
                return
            self._descriptors += descriptors
            unpacker.feed(data)
            for number, command, arguments in unpacker:
                self._control.sendall(pack((number, None, getattr(self, command)(*arguments))))

    def directory(self) -> str:
        return self._directory

    def remove(self, directory: str) -> None:
        """Remove a cluster's files.

        The fork server does this, because pyfakefs may have replaced `shutil` in the test's
        process.
        """
        remove_paths((directory,))

    def real_time_ms(self) -> int:
        return WallClock().now_ms()

    def fork(self, *arguments: Any) -> int:
        """Fork a node process and return its pid. The node receives its commands on the socket
        whose descriptor the test process sent along with this command.
        """
        return self._fork(run_node, arguments)

    def fork_registry(self, *arguments: Any) -> int:
        """Fork the process of a schema registry, in the same way as a node."""
        return self._fork(_run_registry, arguments)

    def _fork(self, run: Callable[..., None], arguments: tuple[Any, ...]) -> int:
        with socket.socket(fileno=self._descriptors.pop()) as control:
            pid = os.fork()
            if pid == 0:
                try:
                    self._control.close()
                    signal.signal(signal.SIGTERM, signal.SIG_DFL)
                    run(control, *arguments)
                except BaseException:
                    traceback.print_exc()
                    raise
                finally:
                    os._exit(0)  # Skip the cleanup handlers, which belong to the fork server.
        self._children.add(pid)
        return pid

    def pause(self, pid: int) -> None:
        """Send SIGSTOP to a node, and wait until its process has stopped."""
        os.kill(pid, signal.SIGSTOP)
        if not os.WIFSTOPPED(os.waitpid(pid, os.WUNTRACED)[1]):
            self._children.remove(pid)

    def resume(self, pid: int) -> None:
        if pid in self._children:
            os.kill(pid, signal.SIGCONT)

    def kill(self, pid: int) -> None:
        """Send SIGKILL to a node, and wait until its process has exited."""
        if pid in self._children:
            self._children.remove(pid)
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)

    def close(self) -> None:
        """Kill all nodes and remove their files."""
        for pid in list(self._children):
            self.kill(pid)
        remove_paths((self._directory,))


def _run_registry(control: socket.socket, directory: str) -> None:
    from minikafka.testing.node.registry import run_registry

    run_registry(control, directory)


def _remove_abandoned(temporary: str) -> None:
    for name in os.listdir(temporary):
        path = f"{temporary}/{name}"
        if name.startswith(_PREFIX) and os.path.exists(f"{path}/{_LOCKED}"):
            # The directory is in use, or another fork server is removing it.
            with suppress(OSError):
                lock = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
                try:
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    if os.fstat(lock).st_uid == os.getuid():
                        remove_paths((path,))
                finally:
                    os.close(lock)


def main(parent: str, temporary: str) -> None:
    """Run the helper process that forks test nodes on behalf of the test process with the pid
    `parent`. Commands arrive on standard input, which is a socket.
    """
    gc.freeze()
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit())
    server = ForkServer(socket.socket(fileno=os.dup(0)), temporary)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    try:
        with suppress(ConnectionError):
            server.serve(int(parent))
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        server.close()
        _remove_abandoned(temporary)
