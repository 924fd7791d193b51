"""Tests that the benchmark times, and that import no Kafka client.

The broker's loading time therefore cannot overlap with the import of a client.
"""

import socket
import struct
from typing import Any

_API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 1, -1)


def ask_each(bootstrap: str) -> None:
    """Send an ApiVersions request to each broker and wait for its response."""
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
