"""Tests every client with every security protocol and SASL mechanism.

The SDK and eight third-party clients join a group over TLS, mutual TLS, and every SASL mechanism
with and without TLS. `make security` takes a few minutes.
"""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.brokers.broker import Listener, RunningBroker, free_port, listener_settings
from harness.protocol.peer import Peer
from harness.security.certificates import Identity
from harness.security.logins import SETTINGS, SHA_256, SHA_512, password_change
from harness.third_party.clients import ConfluentKafka, Keyed
from harness.third_party.members import LIBRARIES, OUR_SDK, Library, member_class

from minikafka.server.security.sasl.unsecured_tokens import UnsecuredLogin

pytestmark = pytest.mark.secured

PROTOCOLS = {"TLS": "SSL", "MUTUAL": "SSL", "LOGIN": "SASL_PLAINTEXT", "BOTH": "SASL_SSL"}
MECHANISMS = ("PLAIN", SHA_256, SHA_512, "OAUTHBEARER")
WAYS = [("TLS", ""), ("MUTUAL", ""), *((n, m) for n in ("LOGIN", "BOTH") for m in MECHANISMS)]
VALUES = [f"{number}{'x' * 100_000}" for number in range(5)]  # Each spans several TLS records.


def secured_settings(broker: RunningBroker, ports: dict[str, int]) -> dict[str, str]:
    root, directory = Identity("CN=root"), broker.directory
    (directory / "ca.pem").write_text(root.pem)
    Identity("CN=alice", root).write_pem(directory / "alice.pem")
    listeners = [Listener(name, ports[name], protocol) for name, protocol in PROTOCOLS.items()]
    logins = {
        key.replace(".client.", f".{name}."): value
        for key, value in SETTINGS.items()
        for name in ("login", "both")
    }
    return logins | {
        **listener_settings(broker, *listeners),
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": Identity("CN=broker", root).write_pem(directory / "broker.pem"),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": str(directory / "ca.pem"),
        "listener.name.mutual.ssl.client.auth": "required",
    }


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[dict[str, int], Path]]:
    """The port of each listener, and the directory with the client's files."""
    broker = RunningBroker(tmp_path_factory.mktemp("secured"))
    ports = {"PLAINTEXT": broker.port} | {name: free_port() for name in PROTOCOLS}
    broker.configure(secured_settings(broker, ports))
    with broker:
        with Peer(broker.host, broker.port) as operator:
            for mechanism in (SHA_256, SHA_512):
                operator.call(password_change("alice", "alice-secret", mechanism), 0)
        with broker.connect() as wire:
            wire.create_topic("orders", 1)
        records = [Keyed(b"key", value.encode()) for value in VALUES]
        ConfluentKafka().produce(broker.bootstrap, "orders", records)
        yield ports, broker.directory
        broker.assert_alive()
    assert "Traceback" not in broker.output_file.read_text()


@pytest.mark.parametrize(("listener", "mechanism"), WAYS)
@pytest.mark.parametrize("library", [*LIBRARIES, OUR_SDK], ids=lambda library: library.name)
def test_a_member_joins_reads_and_commits(
    secured: tuple[dict[str, int], Path], library: Library, listener: str, mechanism: str
) -> None:
    ports, directory = secured
    options = {"security": PROTOCOLS[listener]}
    if listener != "LOGIN":
        options["ca"] = str(directory / "ca.pem")
    if listener == "MUTUAL":
        options["certificate"] = str(directory / "alice.pem")
    if mechanism:
        options |= {"mechanism": mechanism, "user": "alice", "password": "alice-secret"}
    if mechanism == "OAUTHBEARER":
        login = UnsecuredLogin({"unsecuredLoginStringClaim_sub": "alice"})
        options["password"] = login.token(int(time.time()) * 1000)
    name, bootstrap = f"{library.name}-{listener}-{mechanism}", f"127.0.0.1:{ports[listener]}"
    with member_class(library)(library, bootstrap, name, "orders", name, 10_000, **options) as one:
        one.wait_until(lambda: len(one.read) >= len(VALUES))
        assert [each.value for each in one.read] == VALUES
        assert one.commit()
        one.leave()
