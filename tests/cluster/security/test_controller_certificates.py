"""Controller-only nodes renew their certificates through `minikafka configs`."""

import socket
import ssl
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from harness.brokers.broker import free_port
from harness.security.certificates import Identity, client_context
from harness.waiting import eventually

from minikafka_client import Admin, BrokerError, ResourceType

pytestmark = [pytest.mark.own_broker, pytest.mark.slow]

ROOT = Identity("CN=root")
LOCATION = "listener.name.controller.ssl.keystore.location"
PROGRAMS = Path(sys.executable).parent


def start(stack: ExitStack, directory: Path, node: int, ports: dict[int, int]) -> None:
    settings = {
        "process.roles": "controller",
        "node.id": node,
        "log.dirs": directory / f"data-{node}",
        "listeners": f"CONTROLLER://127.0.0.1:{ports[node]}",
        "controller.listener.names": "CONTROLLER",
        "listener.security.protocol.map": "CONTROLLER:SSL",
        "controller.quorum.voters": ",".join(f"{n}@127.0.0.1:{port}" for n, port in ports.items()),
        "ssl.keystore.location": Identity("CN=node", ROOT).write_pem(directory / f"{node}.pem"),
        "ssl.truststore.location": directory / "ca.pem",
    }
    file = directory / f"{node}.properties"
    file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    command = [PROGRAMS / "minikafka-broker", file, "--cluster-id", "c2VjdXJpdHktdGVzdHMtMQ"]
    stack.callback(stack.enter_context(subprocess.Popen(command)).kill)


def certificate_at(port: int) -> bytes | None:
    with (
        suppress(ConnectionError, ssl.SSLError),
        socket.create_connection(("127.0.0.1", port)) as raw,
        client_context(ROOT).wrap_socket(raw, server_hostname="127.0.0.1") as tls,
    ):
        return tls.getpeercert(True)
    return None


async def test_active_and_standby_controllers_renew_their_certificates(tmp_path: Path) -> None:
    (tmp_path / "ca.pem").write_text(ROOT.pem)
    ports = {1: free_port(), 2: free_port()}
    bootstrap = f"127.0.0.1:{ports[1]}"
    options = {"ssl_cafile": tmp_path / "ca.pem", "connect_timeout_ms": 120_000}

    def configs(*words: str) -> subprocess.CompletedProcess[str]:
        trusting = f"ssl.ca.location={tmp_path}/ca.pem"
        command = [PROGRAMS / "minikafka", "configs", *words, "-X", trusting]
        return subprocess.run(command, capture_output=True, text=True)

    with ExitStack() as stack:
        for node in ports:
            start(stack, tmp_path, node, ports)
        async with Admin(bootstrap, to_controllers=True, **options) as admin:
            await eventually(admin.describe_cluster, lambda found: len(found.nodes) == 2)
            for node in ports:
                with pytest.raises(BrokerError, match=r"INVALID_REQUEST.*No such file"):
                    await admin.alter_configs(ResourceType.BROKER, node, {LOCATION: "/absent"})
        for node, option in ((1, "--bootstrap-controller"), (2, "-b")):
            renewed = Identity("CN=node", ROOT)
            change = f"{LOCATION}={renewed.write_pem(tmp_path / f'{node}.pem')}"
            done = configs("alter", "broker", str(node), "--set", change, option, bootstrap)
            assert done.returncode == 0, done.stderr
            await eventually(lambda at=ports[node]: certificate_at(at), renewed.der.__eq__)
        assert LOCATION in configs("describe", "broker", "2", "-b", bootstrap).stdout
        assert "no controller 7" in configs("describe", "broker", "7", "-b", bootstrap).stderr
