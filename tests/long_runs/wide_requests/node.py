"""Starts a metered node that has one user with every permission and one with none."""

import socket
import sys
from pathlib import Path

from harness.brokers.broker import Listener, RunningBroker, free_port, listener_settings
from harness.protocol.peer import Peer

from long_runs.wide_requests import metered_broker
from minikafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeRequest

_USERS = (
    "org.apache.kafka.common.security.plain.PlainLoginModule required "
    'username="admin" password="secret" user_admin="secret" user_nobody="secret";'
)


class MeasuredNode(RunningBroker):
    """A combined node on which the user "admin" may do everything and "nobody" nothing."""

    def __init__(self, directory: Path, settings: dict[str, str]) -> None:
        super().__init__(directory)
        self.client_port, self._meter_port = free_port(), free_port()
        client = Listener("CLIENT", self.client_port, "SASL_PLAINTEXT")
        self.configure(
            listener_settings(self, client, controller_protocol="SASL_PLAINTEXT")
            | {
                "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users": "User:admin;User:ANONYMOUS",
                "sasl.enabled.mechanisms": "PLAIN",
                "sasl.mechanism.controller.protocol": "PLAIN",
                "listener.name.client.plain.sasl.jaas.config": _USERS,
                "listener.name.controller.plain.sasl.jaas.config": _USERS,
                "delegation.token.secret.key": "secret",
                "transaction.state.log.num.partitions": "1",
                "share.coordinator.state.topic.num.partitions": "1",
            }
            | settings
        )

    def _command(self) -> list[str]:
        return [
            sys.executable,
            metered_broker.__file__,
            str(self.properties_file),
            str(self._meter_port),
        ]

    def log_in(self, user: str, *, on_controller: bool = False) -> Peer:
        peer = Peer(self.host, self.controller_port if on_controller else self.client_port, 300)
        assert not peer.call(SaslHandshakeRequest(mechanism="PLAIN"), 1).error_code
        token = f"\0{user}\0secret".encode()
        assert not peer.call(SaslAuthenticateRequest(auth_bytes=token), 1).error_code
        return peer

    def read_meter(self) -> tuple[float, float, float, int]:
        """Return the CPU seconds of the longest iteration and of all iterations since the last
        call, the process's peak memory in MiB, and its number of allocated objects.
        """
        with socket.create_connection((self.host, self._meter_port), 300) as meter:
            longest_s, total_s, peak_kib, object_count = metered_broker.READINGS.unpack(
                meter.recv(metered_broker.READINGS.size)
            )
        return longest_s, total_s, peak_kib / 1024, object_count
