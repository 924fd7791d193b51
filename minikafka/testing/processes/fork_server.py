"""The process that forks the nodes and cleans up after the test process.

The fork server has the broker's code imported but runs no thread or event loop. Forking is
therefore safe, and a node starts without importing anything. On Windows, the fork server starts a
new interpreter for each node instead (see `runtime.children`).

When the test process exits for any reason, the fork server kills the nodes and removes their files.
If the fork server is killed too, the next one removes the files.
"""

import os
import select
import signal
import socket
import sys
from contextlib import suppress
from typing import Any, Final

from minikafka.runtime.children import (
    Children,
    adopt_socket,
    claim_directory,
    helper_socket,
    is_orphaned,
    receive_with_descriptors,
)
from minikafka.runtime.clock import WallClock
from minikafka.runtime.disk.absence import path_exists
from minikafka.runtime.disk.local_disk import remove_paths
from minikafka.runtime.entropy import random_source
from minikafka.runtime.system import keep_exit_statuses
from minikafka.testing.ipc.control import READ_BYTES, new_unpacker, pack

_PREFIX: Final = "minikafka-testing-"
_LOCKED: Final = "locked"
"""The name of a marker file that a fork server creates after it has locked its directory. If the
marker exists but the directory is not locked, that fork server has died.
"""
_PARENT_CHECK_S: Final = 0.25
_NODE: Final = "minikafka.testing.node.main"
_REGISTRY: Final = "minikafka.testing.node.registry"


class ForkServer:
    """Owns the node processes and the temporary directory that contains their files."""

    def __init__(self, control: socket.socket, temporary: str) -> None:
        self._control = control
        self._children = Children(preloaded=_NODE, private=control)
        self._descriptors: list[int] = []
        self._directory = f"{temporary}/{_PREFIX}{random_source().getrandbits(64):016x}"
        os.mkdir(self._directory, 0o700)
        self._claim = claim_directory(self._directory)
        open(f"{self._directory}/{_LOCKED}", "xb").close()

    def serve(self, parent: int) -> None:
        """Execute the commands of the test process until its control socket closes or the process
        with the pid `parent` exits.
        """
        unpacker = new_unpacker()
        while not is_orphaned(parent):
            if not select.select([self._control], [], [], _PARENT_CHECK_S)[0]:
                continue
            data, descriptors = receive_with_descriptors(self._control, READ_BYTES)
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
        with suppress(OSError):  # On Windows, a test may hold a file open. `close` tries again.
            remove_paths((directory,))

    def real_time_ms(self) -> int:
        return WallClock().now_ms()

    def start_node(self, token: bytes, *arguments: Any) -> int:
        """Start a node process and return its pid. The node receives its commands on the socket
        that the test process has shared along with this command.
        """
        with adopt_socket(token, self._descriptors) as control:
            return self._children.start(_NODE, "run_node", control, arguments)

    def start_registry(self, token: bytes, *arguments: Any) -> int:
        """Start a schema registry process and return its pid. Like a node, it receives its commands
        on the socket that the test process has shared along with this command.
        """
        with adopt_socket(token, self._descriptors) as control:
            return self._children.start(_REGISTRY, "run_registry", control, arguments)

    def pause(self, pid: int) -> None:
        self._children.pause(pid)

    def resume(self, pid: int) -> None:
        self._children.resume(pid)

    def kill(self, pid: int) -> None:
        self._children.kill(pid)

    def close(self) -> None:
        """Kill all nodes and remove their files."""
        self._children.kill_all()
        os.close(self._claim)  # Windows cannot remove a directory that is locked.
        self.remove(self._directory)


def _remove_abandoned(temporary: str) -> None:
    for name in os.listdir(temporary):
        path = f"{temporary}/{name}"
        with suppress(OSError):  # The directory is in use, or belongs to another user.
            if name.startswith(_PREFIX) and path_exists(f"{path}/{_LOCKED}"):
                os.close(claim_directory(path))
                remove_paths((path,))


def main(parent: str, temporary: str) -> None:
    """Run the fork server, the helper process that starts the nodes of test clusters. `parent` is
    the pid of the test process.
    """
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit())
    keep_exit_statuses()
    server = ForkServer(helper_socket(), temporary)
    try:
        with suppress(ConnectionError):
            server.serve(int(parent))
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        server.close()
        _remove_abandoned(temporary)
