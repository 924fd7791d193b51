"""Controls the process of a cluster's schema registry from the test process."""

import threading
from contextlib import suppress
from typing import Any

from minikafka.extras import missing_package
from minikafka.testing.errors import ClusterError
from minikafka.testing.ipc.control import ControlChannel
from minikafka.testing.other_tools import real_files
from minikafka.testing.processes.launcher import Launcher
from minikafka.testing.processes.layout import HOST


class RegistryProcess:
    """Controls the schema registry of one test cluster, which is started on demand.

    `bootstrap` has the addresses of the inter-broker listeners. The registry therefore needs no
    credentials, is not listed as a client, and does not trigger the faults that a test injects into
    client requests. The methods are thread-safe.

    Attributes:
        url: The registry's URL, or None if it has not been started.
    """

    def __init__(self, launcher: Launcher, directory: str, bootstrap: str, port: int) -> None:
        self.url: str | None = None
        self._launcher = launcher
        self._directory = directory
        self._bootstrap = bootstrap
        self._port = port
        self._process: tuple[int, ControlChannel] | None = None
        self._lock = threading.RLock()
        self._is_closed = False

    def launch(self) -> None:
        """Start the schema registry's process, unless it is already running. The process loads its
        code, but serves no requests until `start` is called.
        """
        with self._lock:
            if self._is_closed:
                raise ClusterError("the cluster is closed")
            if self._process is None:
                with real_files():
                    if reason := missing_package("registry"):
                        raise ClusterError(reason)
                self._process = self._launcher.start_child("start_registry", self._directory)

    def start(self) -> str:
        """Start the schema registry unless it is already serving requests, and return its URL."""
        with self._lock:
            self.launch()
            if self.url is None:
                self.url = f"http://{HOST}:{self._call('serve', self._bootstrap, HOST, self._port)}"
            return self.url

    def reload(self) -> None:
        """Make the schema registry, if it is running, reload its schemas from its topic. Call this
        after restoring a snapshot of the cluster.
        """
        with self._lock:
            if self.url is not None:
                self._call("reload")

    def close(self) -> None:
        """Kill the schema registry's process, and prevent it from being started again."""
        with self._lock:
            process, self._process, self._is_closed = self._process, None, True
            if process is not None:
                process[1].close()
                # If the fork server has died, the process exits when its channel closes.
                with suppress(ClusterError):
                    self._launcher.call("kill", process[0])

    def _call(self, command: str, *arguments: object) -> Any:
        assert self._process is not None, "the registry's process must have been started"
        try:
            self._process[1].send(command, *arguments)
            return self._process[1].receive()
        except OSError as error:
            text = f"cannot reach the registry's process (see stderr for details): {error}"
            raise ClusterError(text) from error
