"""Resolves host names and opens TCP connections, for clients, tools and nodes alike."""

import asyncio
import errno
import socket
from collections.abc import Callable
from contextlib import suppress
from ipaddress import ip_address
from typing import Any, TypeVar

from minikafka.channel.errors import is_refusal

P = TypeVar("P", bound=asyncio.BaseProtocol)


async def resolve(host: str, port: int) -> list[str]:
    """Return a host's IP addresses in the order in which to try them, without caching.

    Raises `OSError` if the host is unknown, and `UnicodeError` if its name is invalid.
    """
    with suppress(ValueError):
        ip_address(host)
        return [host]
    found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    # The fourth item of an IPv6 socket address is the interface of a link-local address.
    ips = (f"{at[0]}%{at[3]}" if len(at) == 4 and at[3] else str(at[0]) for *_, at in found)
    # As in Java, 127.0.0.1 comes before ::1. Local brokers often listen only there, and Windows
    # needs two seconds to report that ::1 has refused a connection.
    ordered = sorted(dict.fromkeys(ips), key=lambda ip: ip == "::1")
    # Containers without IPv6 still list ::1 for localhost. Its error would hide a refusal.
    return ordered[:-1] if "::1" in ordered[1:] and _lacks_ipv6_loopback() else ordered


def _lacks_ipv6_loopback() -> bool:
    try:
        with socket.socket(socket.AF_INET6) as probe:
            probe.bind(("::1", 0))
    except OSError as error:
        return error.errno in (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT)
    return False


async def connect_tcp(
    new_protocol: Callable[[], P], host: str, port: int, **options: Any
) -> tuple[asyncio.Transport, P]:
    """Connect to the first address of a host that accepts. `options` go to `create_connection`.

    Raises `OSError` on failure. That error is a refusal only if every address has refused.
    """
    loop = asyncio.get_running_loop()
    errors = []
    try:
        for ip in await resolve(host, port):
            try:
                return await loop.create_connection(new_protocol, ip, port, **options)
            except OSError as error:
                errors.append(error)
        raise min(errors, key=is_refusal)
    finally:
        errors.clear()  # Their tracebacks refer to this frame, which would form a cycle.
