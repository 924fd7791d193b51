"""Going past a transport to its socket, where it has one and does not encrypt."""

import os
from asyncio import BaseTransport


def has_plain_socket(transport: BaseTransport) -> bool:
    """False with TLS, in the simulation and in the test kit."""
    return (
        transport.get_extra_info("socket") is not None
        and transport.get_extra_info("sslcontext") is None
    )


def read_available(transport: BaseTransport, buffer: memoryview) -> int:
    """Read what has arrived, without waiting; returns the number of bytes."""
    if transport.is_closing() or not has_plain_socket(transport):
        return 0
    try:
        return os.readv(transport.get_extra_info("socket").fileno(), (buffer,))
    except OSError:
        return 0  # nothing yet; or the connection has ended, which the loop's next read finds
