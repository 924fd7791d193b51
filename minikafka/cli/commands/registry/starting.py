"""Starts the schema registry for `minikafka registry` and `minikafka up`.

The registry is imported only when it is started, so that other commands do not load it.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, NoReturn

from minikafka.cli.exits import ToolError
from minikafka.extras import missing_package
from minikafka.runtime.ports import listening_socket

if TYPE_CHECKING:
    from ssl import SSLContext


def listen(host: str, port: int) -> socket.socket:
    """Return a listening socket for the schema registry. Raises ToolError if the port cannot be
    opened, or if the optional packages that the registry needs are not installed.
    """
    if reason := missing_package("registry"):
        raise ToolError(reason)
    try:
        return listening_socket(host, port)
    except (OSError, OverflowError) as error:
        reason = getattr(error, "strerror", None) or str(error)
        raise ToolError(f"the registry cannot listen on {host}:{port}: {reason}") from error


def url_of(listener: socket.socket, scheme: str = "http") -> str:
    host, port = listener.getsockname()[:2]
    name = socket.gethostname() if host in ("0.0.0.0", "::") else host
    return f"{scheme}://{f'[{name}]' if ':' in name else name}:{port}"


async def serve_registry(
    listener: socket.socket,
    on_ready: Callable[[], object] = lambda: None,
    passwords: Mapping[str, str] | None = None,
    tls: SSLContext | None = None,
    **store: Any,
) -> NoReturn:
    """Run a schema registry on the socket `listener` until the calling task is cancelled.

    Additional keyword arguments are passed to `StoreOptions`. Raises ClientError if the registry
    cannot use the Kafka cluster that stores its schemas.
    """
    from minikafka.registry.api.server import RegistryServer  # noqa: PLC0415  # It needs an extra.
    from minikafka.registry.store.topic import StoreOptions  # noqa: PLC0415  # It needs an extra.

    async with RegistryServer(listener, StoreOptions(**store), passwords, tls) as server:
        await server.load()
        on_ready()
        await server.wait()
