"""SCRAM users and quotas that an earlier release stored but ignored now take effect."""

from pathlib import Path

import pytest
from conformance.recordings import unpack
from harness.brokers.broker import RunningBroker, Software, free_port
from harness.protocol.peer import NOW_MS, Peer, Topic
from harness.security.logins import SHA_256, SHA_512, Client, on_ports

from minikafka.protocol.errors import ErrorCode
from minikafka.records.builder import build_batch

pytestmark = pytest.mark.own_broker

REFUSED = ErrorCode.SASL_AUTHENTICATION_FAILED


async def test_stored_scram_users_authenticate_and_stored_quotas_throttle(tmp_path: Path) -> None:
    unpack("directory-be63304.tar.gz", tmp_path)
    broker, port = RunningBroker(tmp_path, software=Software.MINIKAFKA), free_port()
    broker.configure(on_ports(broker, port))
    with broker, Peer(broker.host, broker.port) as peer:
        batch = build_batch([(NOW_MS, None, bytes(50_000), ())])
        request = Topic.create(peer, "orders").produce_request({0: batch})

        async def outcome(user: str, mechanism: str, password: str = "") -> int | str:
            client = await Client.connect(port, broker.host)
            try:
                if code := await client.log_in(user, password, mechanism):
                    return code
                return "throttled" if (await client.call(request, 12)).throttle_time_ms else "free"
            finally:
                client.transport.close()

        assert await outcome("alice", SHA_256) == "throttled"
        assert await outcome("bob", SHA_512) == "free"
        assert await outcome("alice", SHA_256, "guessed") == REFUSED
        assert await outcome("alice", SHA_512) == REFUSED
        assert await outcome("carol", SHA_512) == REFUSED
        assert peer.call(request, 12).throttle_time_ms == 0
        assert peer.call(request, 12, client_id="slow").throttle_time_ms > 30_000
