"""A client that cannot reach a broker reports the address and the reason early."""

import logging
import socket

import pytest
from harness.brokers.broker import free_port

from minikafka_client import Admin
from minikafka_client.errors import Timeout


@pytest.mark.parametrize(
    ("listening", "reason"), [(True, "no answer"), (False, "connection refused")]
)
async def test_the_log_and_the_error_name_address_and_reason(
    listening: bool,
    reason: str,
    caplog: pytest.LogCaptureFixture,
) -> None:
    port = free_port()
    address = f"127.0.0.1:{port}"
    with socket.socket() as server:
        if listening:
            server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            server.bind(("127.0.0.1", port))
            server.listen()
        with caplog.at_level(logging.WARNING), pytest.raises(Timeout, match=f"{address}: {reason}"):
            await Admin(address, connect_timeout_ms=2000).start()
    assert caplog.messages == [f"{address} cannot be reached: {reason}"]
