"""Tests in a file that imports no client, so that nothing else happens while the broker loads."""

import socket
import struct
from typing import Any

_API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 1, -1)


def ask_each(bootstrap: str) -> None:
    """Return when every broker has answered a request."""
    for address in bootstrap.split(","):
        host, port = address.split(":")
        with socket.socket() as connection:
            connection.connect((host, int(port)))
            connection.sendall(_API_VERSIONS)
            assert connection.recv(1 << 16)


def test_one(kafka: Any) -> None:
    ask_each(kafka.bootstrap)


def test_three(kafka_cluster: Any) -> None:
    ask_each(kafka_cluster.bootstrap)
