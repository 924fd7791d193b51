"""Opens the ports of HTTP servers, and finds out whether a server could listen on a TCP port."""

import socket
import sys
from contextlib import suppress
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


def _can_bind(host: str, port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, REUSES_ADDRESSES)
        try:
            probe.bind((host, port))
        except OSError:
            return False
    return True
