"""Going past a transport to its socket, where it has one and does not encrypt."""

import os
from asyncio import BaseTransport


def has_plain_socket(transport: BaseTransport) -> bool:
    """False with TLS, in the simulation and in the test kit."""
    return (
        transport.get_extra_info("socket") is not None
        and transport.get_extra_info("sslcontext") is None
    )


def plain_socket_fd(transport: BaseTransport) -> int:
    """The descriptor of such a socket, valid until the transport is closing; else -1."""
    return transport.get_extra_info("socket").fileno() if has_plain_socket(transport) else -1


def read_available(socket_fd: int, buffer: memoryview) -> int:
    """Read what has arrived, without waiting; returns the number of bytes."""
    try:
        return os.readv(socket_fd, (buffer,))
    except OSError:
        return 0  # nothing yet; or the connection has ended, which the loop's next read finds
