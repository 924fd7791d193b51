"""Opens, probes and reserves the TCP ports of servers."""

import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Final

from minikafka.protocol.hosts import WILDCARD_HOSTS

REUSES_ADDRESSES: Final = sys.platform != "win32"
"""Whether a server should set SO_REUSEADDR, in order to ignore closed connections in TIME_WAIT.
Windows ignores them by default, and there the option would share the port of a running server.
"""
CAN_RESERVE_PORTS: Final = sys.platform == "linux"
"""Whether a server can listen on a port that another socket with SO_REUSEADDR has only bound."""


def listening_socket(host: str, port: int) -> socket.socket:
    """Listen on a port, or raise `OSError`. A wildcard host accepts IPv4 and IPv6 if it can."""
    # Only Linux refuses a socket for both families if another program has the port for IPv4.
    if host in WILDCARD_HOSTS and socket.has_dualstack_ipv6() and _can_bind("0.0.0.0", port):
        with suppress(OSError):  # IPv6 is disabled, or another program has the port there.
            return socket.create_server(("", port), family=socket.AF_INET6, dualstack_ipv6=True)
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    return socket.create_server((host, port), family=family)


def is_port_taken(host: str, port: int) -> bool:
    """Return whether another socket uses the port on the IPv4 address `host`."""
    # Only Linux refuses to bind one address while another socket listens on all addresses.
    hosts = [host] if sys.platform == "linux" else [host, "0.0.0.0"]
    return not all(_can_bind(each, port) for each in hosts)


def is_port_unused(host: str, port: int) -> bool:
    """Return whether the port has no server, no reservation and no recently closed connection."""
    return _can_bind(host, port, reuses_address=False)


@contextmanager
def reserving_ports(host: str, until: ExitStack) -> Iterator[Callable[[int], int]]:
    """Yield a function that reserves a port for a server in another process, and returns its number
    or raises `OSError`. The argument 0 selects an ephemeral port.

    On Linux, the ports stay bound until `until` is closed. A program that searches for a free port
    thus skips them while their server is starting or down, and connections to them are refused. On
    other systems, the server could not listen then, so the ports are released when the block ends.
    """
    with ExitStack() as held:

        def reserve(port: int) -> int:
            sock = held.enter_context(socket.socket())
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, REUSES_ADDRESSES)
            sock.bind((host, port))
            return int(sock.getsockname()[1])

        yield reserve
        if CAN_RESERVE_PORTS:
            until.push(held.pop_all())


def _can_bind(host: str, port: int, *, reuses_address: bool = REUSES_ADDRESSES) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, reuses_address)
        try:
            probe.bind((host, port))
        except OSError:
            return False
    return True
