"""Follows the doctor's advice about certificates, the stored minimum ISR and denied voters."""

import re
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from harness.brokers.broker import RunningBroker, free_port
from harness.security.certificates import Identity
from harness.tools.advice import follow_advice
from harness.tools.examinations import codes, examine, examine_at_home, found, until_found
from harness.waiting import wait_until

from minikafka_client import Admin, ResourceType

pytestmark = pytest.mark.own_broker

ROOT = Identity("CN=root", days=(-1, 900))


def update_secret(secret: Path, identity: Identity) -> None:
    """Replace the files of a Secret as the kubelet does, by swapping the link `..data`."""
    version = secret / f"..{identity.certificate.serial_number}"
    version.mkdir(parents=True)
    identity.write_pem(version / "tls-combined.pem")
    (secret / "..data_tmp").symlink_to(version.name)
    (secret / "..data_tmp").replace(secret / "..data")
    if not (secret / "tls-combined.pem").exists():
        (secret / "tls-combined.pem").symlink_to("..data/tls-combined.pem")


def exported_expiry(port: int) -> list[str]:
    with build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{port}/metrics") as response:
        text = response.read().decode()
    return re.findall(r"(?m)^minikafka_listener_certificate_expiry_timestamp_seconds(.*)", text)


def sample_of(identity: Identity) -> list[str]:
    return [f'{{listener="SSL"}} {identity.certificate.not_valid_after_utc.timestamp():.0f}']


def day_of(identity: Identity) -> str:
    return f"{identity.certificate.not_valid_after_utc:%Y-%m-%d}"


def configure_tls(node: RunningBroker, settings: dict[str, str]) -> tuple[int, int]:
    """Add the listener SSL and the metrics, and return their ports."""
    tls_port, metrics_port = free_port(), free_port()
    listeners = f"PLAINTEXT://{node.bootstrap},SSL://127.0.0.1:{tls_port}"
    node.configure(
        {
            "listeners": f"{listeners},CONTROLLER://127.0.0.1:{node.controller_port}",
            "advertised.listeners": listeners,
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
            "minikafka.metrics.port": str(metrics_port),
            **settings,
        }
    )
    return tls_port, metrics_port


async def test_expiring_root_is_reported_until_the_node_has_loaded_its_renewal(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node, trusted = RunningBroker(tmp_path), tmp_path / "ca.pem"
    old = Identity("CN=root", days=(-900, 2), key=ROOT.key)
    issuer = Identity("CN=issuer", old, is_authority=True, days=(-1, 300))
    own = Identity("CN=node", issuer, days=(0, 6))
    (tmp_path / "node.pem").write_text(own.key_pem() + own.pem + issuer.pem)
    trusted.write_text(old.pem)
    settings = {
        "ssl.keystore.location": (tmp_path / "node.pem").as_posix(),
        "ssl.truststore.location": trusted.as_posix(),
        "ssl.client.auth": "requested",
    }
    tls_port, metrics_port = configure_tls(node, settings)
    with node:
        monkeypatch.setenv("MINIKAFKA_BOOTSTRAP_SERVER", node.bootstrap)
        assert exported_expiry(metrics_port) == sample_of(old)
        assert "CN=root" in (await examine(f"127.0.0.1:{tls_port}", ssl_cafile=trusted)).summary
        assert "CN=root" in (await examine_at_home(node)).summary
        trusted.write_text(ROOT.pem)
        finding = found(await examine_at_home(node), "certificate-expires")
        assert day_of(old) in finding.problem
        follow_advice(finding)
        wait_until(lambda: exported_expiry(metrics_port) == sample_of(own))
        assert not (await examine_at_home(node)).findings


async def test_certificate_is_renewed_from_a_secret(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node, secret = RunningBroker(tmp_path), tmp_path / "secret"
    store = (secret / "tls-combined.pem").as_posix()
    tls_port, metrics_port = configure_tls(node, {"ssl.keystore.location": store})
    (tmp_path / "ca.pem").write_text(ROOT.pem)
    old = Identity("CN=node", ROOT, days=(-90, 5))
    update_secret(secret, old)
    with node:
        monkeypatch.setenv("MINIKAFKA_BOOTSTRAP_SERVER", node.bootstrap)
        assert exported_expiry(metrics_port) == sample_of(old)
        report = await examine(f"127.0.0.1:{tls_port}", ssl_cafile=tmp_path / "ca.pem")
        assert codes(report) == ["certificate-expires"]
        assert day_of(old) in report.summary
        for days in (100, 200):  # The second renewal sets a value that is already stored.
            issuer = Identity("CN=issuer", ROOT, is_authority=True, days=(-1, days))
            update_secret(secret, Identity("CN=node", issuer, days=(-1, 300)))
            finding = found(await examine_at_home(node), "certificate-expires")
            assert day_of(old) in finding.problem
            assert day_of(issuer) in finding.remedy
            assert exported_expiry(metrics_port) == sample_of(old)
            follow_advice(finding)
            old = issuer
            wait_until(lambda new=issuer: exported_expiry(metrics_port) == sample_of(new))
        report = await examine_at_home(node)
        assert not report.findings
        assert "CN=issuer of listener SSL" in found(report, "certificate-expires").problem
        report = await examine(f"127.0.0.1:{tls_port}", ssl_cafile=tmp_path / "ca.pem")
        assert not report.findings
        assert day_of(old) in found(report, "certificate-expires").problem
        node.stop()
    update_secret(secret, Identity("CN=node", ROOT, days=(-9, -1)))
    assert codes(await examine_at_home(node)) == ["certificate-expired", "not-running"]


def revocation_list(days_left: int) -> bytes:
    """Return a list that is valid for 40 days in all."""
    end = datetime.now(UTC) + timedelta(days_left)
    builder = x509.CertificateRevocationListBuilder(ROOT.name, end - timedelta(40), end)
    return builder.sign(ROOT.key, hashes.SHA256()).public_bytes(serialization.Encoding.DER)


async def test_revocation_list_is_reported_until_the_node_has_loaded_a_new_one(
    tmp_path: Path,
) -> None:
    node, lists = RunningBroker(tmp_path), tmp_path / "crl.der"
    listeners = f"PLAINTEXT://{node.bootstrap},SSL://127.0.0.1:{free_port()}"
    Identity("CN=node", ROOT, days=(-1, 300)).write_pem(tmp_path / "node.pem")
    (tmp_path / "ca.pem").write_text(ROOT.pem)
    node.configure(
        {
            "listeners": f"{listeners},CONTROLLER://127.0.0.1:{node.controller_port}",
            "advertised.listeners": listeners,
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
            "ssl.keystore.location": (tmp_path / "node.pem").as_posix(),
            "ssl.truststore.location": (tmp_path / "ca.pem").as_posix(),
            "ssl.client.auth": "required",
            "minikafka.ssl.crl.location": lists.as_posix(),
            "minikafka.metrics.port": str(free_port()),
        }
    )
    lists.write_bytes(revocation_list(9))
    with node:
        report = await examine_at_home(node)
        assert codes(report) == ["revocation-list-expires"]
        assert "CN=root for listener SSL" in report.summary
        lists.write_bytes(revocation_list(11))
        finding = found(await examine_at_home(node), "revocation-list-expires")
        assert "has not loaded" in finding.remedy
        async with Admin(node.bootstrap) as admin:
            change = {"minikafka.ssl.crl.location": lists.as_posix()}
            await admin.alter_configs(ResourceType.BROKER, str(node.node_id), change)
        await until_found(lambda: examine_at_home(node))
        node.stop()
    lists.write_bytes(revocation_list(-1))
    assert codes(await examine_at_home(node)) == ["revocation-list-expired", "not-running"]


async def test_min_isr_that_the_stored_value_overrides_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def warnings() -> list[str]:
        return re.findall(r"this node's min\.insync\.replicas.*", node.output_file.read_text())

    with RunningBroker(tmp_path) as node:
        monkeypatch.setenv("MINIKAFKA_BOOTSTRAP_SERVER", node.bootstrap)
        node.configure({"min.insync.replicas": "2"})
        assert codes(await examine_at_home(node)) == ["min-isr-ignored"]
        node.stop()
        assert not warnings()
        node.start()
        (warning,) = wait_until(warnings)
        finding = found(await examine(node.bootstrap), "min-isr-ignored")
        assert finding.remedy.split("`")[1] in warning
        follow_advice(finding)
        await until_found(lambda: examine(node.bootstrap))
        node.stop()
        node.output_file.write_text("")
        node.start()  # It replays the old value before the new one.
        assert not (await examine_at_home(node)).findings
        assert not warnings()


async def test_voters_that_deny_each_other_are_reported(tmp_path: Path) -> None:
    nodes = [RunningBroker(tmp_path / str(id_), node_id=id_) for id_ in (1, 2)]
    voters = ",".join(f"{each.node_id}@127.0.0.1:{each.controller_port}" for each in nodes)

    def spawn(super_users: str) -> None:
        for node in nodes:
            node.kill()
            node.configure(
                {
                    "controller.quorum.voters": voters,
                    "authorizer.class.name": "org.apache.kafka.metadata.authorizer."
                    "StandardAuthorizer",
                    "super.users": super_users,
                }
            )
            node.spawn()

    async def examine_first():
        return await examine_at_home(nodes[0])

    with ExitStack() as stack:
        for node in nodes:
            stack.callback(node.kill)
        spawn("User:admin")
        wait_until(lambda: all("is denied" in each.output_tail() for each in nodes))
        report = await examine_first()
        assert codes(report) == ["voter-denied"]
        assert "super.users" in report.findings[0].remedy
        spawn("User:admin;User:ANONYMOUS")
        await until_found(examine_first)
