"""The process that runs a test cluster's schema registry. It exits when its control channel closes.

It is a separate process, like a node, so that whatever a test patches does not affect it.
"""

import gc
import logging
import socket
from collections.abc import Callable
from contextlib import AsyncExitStack
from typing import Any

from minikafka.registry.api.server import RegistryServer
from minikafka.registry.core.errors import RegistryError
from minikafka.registry.store.topic import StoreOptions
from minikafka.runtime.event_loop import run_in_new_loop
from minikafka.runtime.printable import printable
from minikafka.testing.errors import ClusterError
from minikafka.testing.ipc.shared_files import EventLog
from minikafka.testing.node.main import serve_commands


class _Events(logging.Handler):
    """Copies the registry's warnings to the cluster's event log."""

    def __init__(self, events: EventLog) -> None:
        super().__init__()
        self._events = events

    def emit(self, record: logging.LogRecord) -> None:
        self._events.add("registry", printable(self.format(record)))


class _Commands:
    """The commands that the test process can send to the schema registry's process."""

    _server: RegistryServer

    def __init__(self, resources: AsyncExitStack) -> None:
        self._resources = resources

    def command(self, name: str) -> Callable[..., Any]:
        method: Callable[..., Any] = getattr(self, name)
        return method

    async def serve(self, bootstrap: str, host: str, port: int) -> int:
        """Start the registry and return its port."""
        try:
            listener = socket.create_server((host, port))
        except (OSError, OverflowError) as error:
            raise ClusterError(f"the registry cannot listen on {host}:{port}: {error}") from None
        server = RegistryServer(listener, StoreOptions(bootstrap, {}, retires_schemas=True))
        self._server = await self._resources.enter_async_context(server)
        return int(listener.getsockname()[1])

    async def reload(self) -> None:
        try:
            await self._server.store.reload()
        except RegistryError as error:
            raise ClusterError(f"the registry cannot load its schemas: {error}") from None


def run_registry(control: socket.socket, directory: str) -> None:
    """Run the schema registry's process, which executes the commands that arrive on the socket
    `control`.

    Warnings are written to the cluster's event log in `directory`.
    """
    gc.enable()
    logging.getLogger().addHandler(_Events(EventLog(directory)))
    # The SDK warns about every fault that a test injects into a broker.
    logging.getLogger("minikafka_client").setLevel(logging.ERROR)

    async def run() -> None:
        async with AsyncExitStack() as resources:
            await serve_commands(control, _Commands(resources).command)

    run_in_new_loop(run())
