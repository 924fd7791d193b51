"""Tests the doctor on failures at each step of connecting: DNS, TCP, TLS, SASL and advertised
addresses.
"""

import asyncio
import json
import socket
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from harness.brokers.broker import RunningBroker, free_port
from harness.security.certificates import Identity
from harness.tools.examinations import codes, examine, examine_at_home, found, until_found

from minikafka.cli.main import main
from minikafka.doctor import examine_addresses
from minikafka_client import Acl, AclOperation, AclResourceType, Admin, NewTopic

JAAS = (
    "org.apache.kafka.common.security.plain.PlainLoginModule required "
    'user_admin="admin-secret" user_alice="alice-secret";'
)
PROTOCOLS = {
    **dict.fromkeys(["PLAINTEXT", "CONTROLLER", "NAMED", "UNMAPPED", "FOREIGN"], "PLAINTEXT"),
    "TLS": "SSL",
    "MUTUAL": "SSL",
    "LOGIN": "SASL_SSL",
}
NO_SUCH_HOST = "kafka..invalid"  # The resolver rejects this without a DNS query.


class Listening(NamedTuple):
    broker: RunningBroker
    at: dict[str, str]
    authority: Identity

    def login(self, user: str, **changes: Any) -> dict[str, Any]:
        names = {"sasl_username": user, "sasl_password": f"{user}-secret"}
        return {"ssl_cadata": self.authority.pem} | names | changes


@pytest.fixture(scope="module")
def node(
    tmp_path_factory: pytest.TempPathFactory, shared_broker: RunningBroker
) -> Iterator[Listening]:
    """Run one broker that has ACLs and a listener for each test case."""
    directory, authority = tmp_path_factory.mktemp("way"), Identity("CN=authority")
    broker = RunningBroker(directory)
    at = {name: f"127.0.0.1:{free_port()}" for name in PROTOCOLS}
    at |= {"PLAINTEXT": broker.bootstrap, "CONTROLLER": f"127.0.0.1:{broker.controller_port}"}
    advertised = at | {
        "NAMED": f"{NO_SUCH_HOST}:{free_port()}",
        "UNMAPPED": f"127.0.0.1:{free_port()}",
        "FOREIGN": shared_broker.bootstrap,
    }
    (directory / "ca.pem").write_text(authority.pem)
    broker.configure(
        {
            "listeners": ",".join(f"{name}://{address}" for name, address in at.items()),
            "advertised.listeners": ",".join(
                f"{name}://{where}" for name, where in advertised.items()
            ),
            "listener.security.protocol.map": ",".join(map(":".join, PROTOCOLS.items())),
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": Identity("CN=node", authority).write_pem(directory / "n.pem"),
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": str(directory / "ca.pem"),
            "listener.name.mutual.ssl.client.auth": "required",
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.login.plain.sasl.jaas.config": JAAS,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS;User:admin",
        }
    )
    with broker:
        yield Listening(broker, at, authority)


async def test_healthy_secured_broker_has_no_findings_for_any_user(node: Listening) -> None:
    async with Admin(node.at["LOGIN"], **node.login("admin")) as admin:
        report = await examine(node.at["LOGIN"], **node.login("admin"))
        assert (report.findings, report.unseen) == ((), ())
        assert [each.code for each in report.notes] == ["certificate-expires"]
        assert await admin.list_topics(internal=True) == [], "the doctor has created a topic"
        await admin.create_topic(NewTopic("orders", 2))
        await admin.create_acls(
            [Acl(AclResourceType.TOPIC, "orders", "User:alice", AclOperation.READ)]
        )
    report = await examine(node.at["LOGIN"], **node.login("alice"))
    assert report.summary == "No problems were found in the checks that could be run."
    assert any(
        "configs of orders" in line and "is not authorized" in line for line in report.unseen
    )
    assert not (await examine_at_home(node.broker)).findings


@pytest.mark.parametrize(
    ("listener", "code", "words"),
    [
        ("NAMED", "advertised-unreachable", "cannot be resolved"),
        ("UNMAPPED", "advertised-unreachable", "connection refused"),
        ("FOREIGN", "advertised-elsewhere", "another cluster"),
    ],
)
async def test_wrong_advertised_address_is_reported(
    node: Listening, listener: str, code: str, words: str
) -> None:
    report = await examine(node.at[listener])
    assert codes(report) == [code]
    assert words in report.summary
    assert "advertised.listeners" in report.findings[0].remedy


@pytest.mark.parametrize(
    ("listener", "client", "code", "words"),
    [
        ("PLAINTEXT", "tls", "wants-no-tls", "security.protocol=PLAINTEXT"),
        ("TLS", "plain", "wants-tls", "security.protocol=SSL"),
        ("MUTUAL", "plain", "wants-tls", "security.protocol=SSL"),
        ("TLS", "distrusting", "tls-failed", "ssl.ca.location"),
        ("MUTUAL", "tls", "tls-failed", "ssl.certificate.location"),
        ("LOGIN", "tls", "wants-login", "SASL authentication with PLAIN"),
        ("LOGIN", "guessing", "login-failed", "sasl.password"),
        ("LOGIN", "scram", "login-failed", "PLAIN"),
        ("TLS", "alice", "login-failed", "does not use SASL"),
        ("CONTROLLER", "plain", "controller-port", "controller.listener.names"),
    ],
)
async def test_security_mismatch_between_client_and_listener_is_reported(
    node: Listening, listener: str, client: str, code: str, words: str
) -> None:
    options = {
        "plain": {},
        "tls": {"ssl_cadata": node.authority.pem},
        "distrusting": {"ssl_cadata": Identity("CN=another").pem},
        "alice": node.login("alice"),
        "guessing": node.login("alice", sasl_password="guessed-secret"),
        "scram": node.login("alice", sasl_mechanism="SCRAM-SHA-256"),
    }[client]
    (finding,) = (await examine(node.at[listener], **options)).findings
    assert finding.code == code, finding
    assert words in finding.problem + finding.remedy
    assert "-secret" not in str(finding)


@pytest.mark.parametrize(
    ("answer", "code"),
    [
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", "web-server"),
        (b"SSH-2.0-OpenSSH_9.2\r\n", "not-kafka"),
        (b"", "closed"),
    ],
)
async def test_non_kafka_server_on_the_port_is_reported(answer: bytes, code: str) -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(ConnectionError):
            if await reader.read(4096):
                writer.write(answer)

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        report = await examine(f"127.0.0.1:{server.sockets[0].getsockname()[1]}")
    assert codes(report) == [code]


async def test_unresponsive_and_closed_ports_are_reported() -> None:
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        address = f"127.0.0.1:{frozen.getsockname()[1]}"
        await until_found(lambda: examine_addresses(address, {}, timeout_s=0.2), "silent")
    assert codes(await examine(f"127.0.0.1:{free_port()}")) == ["refused"]


async def test_http_address_and_mixed_clusters_are_reported(
    node: Listening, shared_broker: RunningBroker
) -> None:
    assert (
        "1195725856"
        in found(await examine(f"http://{node.at['PLAINTEXT']}"), "http-address").remedy
    )
    both = f"{node.at['PLAINTEXT']},{shared_broker.bootstrap}"
    assert codes(await examine(both)) == ["several-clusters"]


def test_command_output_and_exit_status_reflect_the_findings(
    node: Listening, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    assert main(["doctor", "-b", node.at["PLAINTEXT"], "--timeout", "30"]) == 0
    assert capsys.readouterr() == ("No problems were found.\n", "")
    assert main(["doctor", "-b", node.at["UNMAPPED"], "--timeout", "30", "--json"]) == 1
    (finding,) = json.loads(capsys.readouterr().out)["findings"]
    assert finding["code"] == "advertised-unreachable"
    file = tmp_path / "server.properties"
    file.write_text("node.id=\\u001b[2J\\n\n")
    assert main(["doctor", str(file)]) == 1
    problem, _remedy = capsys.readouterr().out.splitlines()
    assert problem.startswith("problem: A node cannot start")
    assert "\x1b" not in problem
