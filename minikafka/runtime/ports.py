"""Finds out whether a server could listen on a TCP port."""

import socket
import sys


def is_port_taken(host: str, port: int) -> bool:
    """Return whether another socket uses the port on the IPv4 address `host`."""
    # Only Linux refuses to bind one address while another socket listens on all addresses.
    hosts = [host] if sys.platform == "linux" else [host, "0.0.0.0"]
    return not all(_can_bind(each, port) for each in hosts)


def _can_bind(host: str, port: int) -> bool:
    with socket.socket() as probe:
        # Like a server, ignore closed connections in TIME_WAIT. Windows does that by default, and
        # this option would let the probe share the port of a running server there.
        if sys.platform != "win32":
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, port))
        except OSError:
            return False
    return True
