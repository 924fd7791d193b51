"""Causes each finding of `doctor --for-kafka`, and follows its remedy."""

import asyncio
import json
import re
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat
from harness.brokers.broker import RunningBroker, Software, free_port, target
from harness.protocol.peer import Peer
from harness.security.certificates import Identity, jks, pkcs12_trust_store
from harness.tools.advice import EAGER_CHECK, RECORD_COUNT, fill, flip_bit
from harness.tools.commands import Commands, Done, captured
from harness.waiting import wait_until

from minikafka.cli.main import main
from minikafka.protocol.messages import incremental_alter_configs as alter
from minikafka.records.batch import HEADER_BYTES, encode_batch, walk
from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka.server.log.formats.checkpoints import encode_flushed_shutdown
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka.text.properties import format_properties, parse_properties
from minikafka_client.blocking import Producer

pytestmark = [
    pytest.mark.own_broker,
    pytest.mark.skipif(target() is not Software.MINIKAFKA, reason="Kafka refuses these nodes"),
    pytest.mark.skipif(not Path("/proc/self").exists(), reason="the check reads /proc"),
]

ROOT = Identity("CN=authority")
NODE = Identity("CN=node", ROOT)
METADATA = "__cluster_metadata-0"


def run(*words: object) -> Done:
    return captured(lambda: main(list(map(str, words))))


class Node(RunningBroker):
    options: tuple[str, ...] = ()

    def _command(self) -> list[str]:
        return [*super()._command(), *self.options]

    def edit(self, changes: Mapping[str, object]) -> None:
        values = {**parse_properties(self.properties_file.read_text("utf-8-sig")), **changes}
        kept = {key: str(value) for key, value in values.items() if value is not None}
        self.properties_file.write_text(format_properties(kept))

    def write(self, name: str, content: str | bytes) -> Path:
        (path := self.directory / name).write_bytes(
            content.encode() if isinstance(content, str) else content
        )
        return path

    def alter(self, *words: object) -> None:
        Commands(self.bootstrap).run("configs", "alter", *words)

    def report(self, *words: object) -> dict[str, Any]:
        done = run("doctor", self.properties_file, "--for-kafka", "--json", "--timeout=30", *words)
        report = json.loads(done.out)
        assert done.code == bool(report["findings"] or report["unseen"])
        return report

    def problems(self, *words: object) -> dict[str, list[str]]:
        report = self.report(*words)
        assert not report["unseen"]
        return {e["code"].removeprefix("kafka-"): e["subjects"] for e in report["findings"]}


@pytest.fixture(scope="module")
def filled(tmp_path_factory: pytest.TempPathFactory) -> Path:
    with RunningBroker(tmp_path_factory.mktemp("filled")) as node:
        asyncio.run(fill(node.bootstrap, 1))
        node.stop()
    return node.log_dir


@pytest.fixture
def node(filled: Path, tmp_path: Path) -> Iterator[Node]:
    """Yield a stopped node that has the topic orders, and a second listener with TLS."""
    node = Node(tmp_path)
    shutil.copytree(filled, node.log_dir)
    listeners = f"PLAINTEXT://{node.bootstrap},SSL://127.0.0.1:{free_port()}"
    node.edit(
        {
            "listeners": f"{listeners},CONTROLLER://127.0.0.1:{node.controller_port}",
            "advertised.listeners": None,
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": NODE.write_pem(tmp_path / "node.pem"),
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": node.write("ca.pem", ROOT.pem),
            "ssl.client.auth": "requested",
        }
    )
    yield node
    node.kill()


def test_harmless_losses_and_other_findings_pass_and_nothing_changes(node: Node) -> None:
    def files() -> dict[Path, int]:
        return {each: each.stat().st_mtime_ns for each in node.directory.rglob("*")}

    node.edit({"minikafka.metrics.port": free_port(), "metric.reporters": "shop.Reporter"})
    node.write(f"data/orders-0/{30:020d}.1.torn.cut", "x")
    before = files()
    assert not node.problems()
    assert node.report()["notes"][0]["subjects"] == ["metric.reporters", "minikafka.metrics.port"]
    assert files() == before
    assert run("doctor", node.properties_file).code == 1
    assert run("doctor", "--for-kafka").code == 2


@pytest.mark.parametrize(
    ("name", "unseen"),
    [
        ("ca.pem", "security settings"),
        ("server.properties", "replicas, stored configs and security settings"),
        (f"data/{METADATA}/{0:020d}.log", "stored configs"),
        ("data/.flushed_shutdown", "replicas"),
    ],
)
def test_what_cannot_be_checked_fails(node: Node, name: str, unseen: str) -> None:
    node.write(name, "")
    assert node.report()["unseen"][0].startswith(f"the {unseen}")


def revocation_list(issuer: Identity, *revoked: Identity) -> str:
    now = datetime.now(UTC)
    builder = x509.CertificateRevocationListBuilder(issuer.name, now, now + timedelta(30))
    for each in revoked:
        entry = x509.RevokedCertificateBuilder(each.certificate.serial_number, now)
        builder = builder.add_revoked_certificate(entry.build())
    return builder.sign(issuer.key, hashes.SHA256()).public_bytes(Encoding.PEM).decode()


@pytest.mark.parametrize("source", ["trust store", "file", "stored"])
def test_revocation_needs_a_new_authority(node: Node, source: str) -> None:
    def trust(root: Identity, *revoked: Identity) -> Path:
        lists = revocation_list(root, *revoked)
        node.write("ca.pem", root.pem + lists * (source == "trust store"))
        return node.write("crl.pem", lists)

    path = trust(ROOT, Identity("CN=lost", ROOT))
    if source == "file":
        node.edit({"minikafka.ssl.crl.location": path})
    elif source == "stored":
        node.start()
        node.alter("broker", 0, "--set", f"minikafka.ssl.crl.location={path}")
    assert node.problems() == {"revocation": ["SSL"]}
    trust(Identity("CN=authority2"))
    assert not node.problems()


def test_expired_authority_is_removed_unless_it_was_renewed(node: Node) -> None:
    renewed = ROOT.pem + Identity(ROOT.name, key=ROOT.key, days=(-9, -1)).pem
    node.write("ca.pem", renewed + Identity("CN=old", days=(-9, -1)).pem)
    assert node.problems() == {"expired-authority": ["CN=old"]}
    node.write("ca.pem", renewed)
    assert not node.problems()


@pytest.mark.parametrize("key", ["ssl.client.auth", "listener.name.ssl.ssl.client.auth"])
def test_stored_security_is_copied_into_the_file(node: Node, key: str) -> None:
    node.start()
    reloaded = f"listener.name.ssl.ssl.keystore.location={node.directory}/node.pem"
    for each in (f"{key}=required", reloaded, "listener.name.ssl.max.connections=50"):
        node.alter("broker", 0, "--set", each)
    assert node.problems() == {"stored-security": [key]}
    node.stop()
    assert node.problems() == {"stored-security": [key]}
    node.edit({key: "required"})
    assert not node.problems()


@pytest.mark.real_start
def test_variables_and_overrides_are_written_into_the_file(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    secret = "delegation.token.secret.key"
    node.options = ("--override", f"{secret}=hush", "--override=minikafka.log.level=INFO")
    expected = {"not-in-file": [secret, "log.retention.ms"]}
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KAFKA_LOG_RETENTION_MS", "-1")
        patch.setenv("KAFKA_NODE_ID", "0")
        assert node.problems(*node.options) == expected
        node.process = subprocess.Popen(node._command())
    wait_until(lambda: Commands(node.bootstrap).run("cluster", "health", code=None).code == 0)
    node.edit({"node.id": None})  # As in a pod, the file alone is not valid.
    expected["not-in-file"].append("node.id")
    monkeypatch.setenv("KAFKA_NUM_PARTITIONS", "7")  # The node does not have this variable.
    assert node.problems() == expected
    assert "hush" not in str(node.report())
    node.edit({secret: "hush", "log.retention.ms": -1, "node.id": 0})
    assert not node.problems()


def test_running_node_with_other_directories_is_not_to_be_formatted(node: Node) -> None:
    node.start()
    node.edit({"log.dirs": node.directory / "other"})
    report = node.report()
    assert not report["findings"]
    assert "--override" in report["unseen"][-1]
    assert node.problems(f"--override=log.dirs={node.log_dir}") == {"not-in-file": ["log.dirs"]}


def test_another_clusters_broker_does_not_answer_for_the_node(node: Node) -> None:
    node.start()
    (directory := node.directory / "other").mkdir()
    with RunningBroker(directory) as other:
        assert "another cluster" in node.report("-b", other.bootstrap)["unseen"][0]
    assert not node.problems("-b", node.bootstrap)


@pytest.mark.parametrize(
    ("old", "new", "code"),
    [("node.id=0", "node.id=7", "another-node"), ("node.id=0", "node.id=x", "directory-damaged")],
)
def test_wrong_meta_properties_are_restored(node: Node, old: str, new: str, code: str) -> None:
    text = (node.log_dir / "meta.properties").read_text()
    node.write("data/meta.properties", text.replace(old, new))
    assert node.problems() == {code: [str(node.log_dir)]}
    node.write("data/meta.properties", text)
    assert not node.problems()


def test_the_nodes_user_must_own_the_files(node: Node) -> None:
    assert list(node.problems("--user", 54321)) == ["not-writable"]
    assert not node.problems("--user", node.log_dir.stat().st_uid)


def test_listener_that_is_named_minikafka_is_not_ignored(node: Node) -> None:
    key = "listener.name.minikafka.ssl.client.auth"
    assert node.problems("--override", f"{key}=required") == {"not-in-file": [key]}


def test_file_is_saved_as_ascii(node: Node) -> None:
    text = node.properties_file.read_text()
    node.write("server.properties", f"{text}broker.rack=Zürich\n# Ça va.")
    assert node.problems() == {"encoding": ["broker.rack"]}
    node.write("server.properties", f"\ufefflog.retention.ms=-1\n{text}")
    assert "log.retention.ms" in node.problems()["encoding"]
    node.write("server.properties", f"{text}broker.rack=Z\\u00fcrich")
    assert not node.problems()


@pytest.mark.parametrize("case", ["types", "inline", "standalone", "any port", "wildcard", "jvm"])
def test_missing_settings_are_added(node: Node, case: str, monkeypatch: pytest.MonkeyPatch) -> None:
    own, controller = f"PLAINTEXT://{node.bootstrap}", f"127.0.0.1:{node.controller_port}"
    cases: dict[str, Mapping[str, object]] = {
        "types": {"ssl.keystore.type": None, "ssl.truststore.type": None},
        "inline": {"ssl.keystore.type": None, "ssl.keystore.location": None}
        | NODE.inline("listener.name.ssl."),
        "standalone": {"process.roles": None, "controller.quorum.voters": None, "listeners": own},
        "any port": {"controller.quorum.voters": "0@localhost:0"},
        "wildcard": {"listeners": f"PLAINTEXT://0.0.0.0:{node.port},CONTROLLER://{controller}"},
        "jvm": {"ssl.keystore.location": None},
    }
    monkeypatch.setenv("KAFKA_OPTS", f"-Djavax.net.ssl.keyStore={node.directory}/node.pem")
    node.edit(cases[case])
    lines = "\n".join(node.problems()["setting-missing"]).replace("HOST", "localhost")
    node.edit(parse_properties(lines.replace("PORT", str(node.controller_port))))
    assert not node.problems()


@pytest.mark.parametrize(
    "key",
    [
        "ssl.keystore.password",
        "listener.name.ssl.ssl.truststore.password",
        "ssl.key.password",
        "remote.log.storage.system.enable",
    ],
)
def test_refused_setting_is_removed(node: Node, key: str) -> None:
    node.edit({key: "true"})
    assert node.problems() == {"setting-refused": [key]}
    node.edit({key: None})
    assert not node.problems()


@pytest.mark.parametrize("password", ["", "secret"])
def test_key_is_converted(node: Node, password: str) -> None:
    form = PrivateFormat.PKCS8 if password else PrivateFormat.TraditionalOpenSSL
    path = node.write("node.pem", NODE.key_pem(password, form) + NODE.pem)
    node.edit({"ssl.key.password": password or None})
    assert list(node.problems()) == ["key-format"]
    (command,) = re.findall("`(.*)`", node.report()["findings"][0]["remedy"])
    words = [*command.split(), "-in", path, "-passin", f"pass:{password}"]
    node.write("node.pem", subprocess.check_output(words, text=True) + NODE.pem)
    node.edit({"ssl.key.password": None})
    assert not node.problems()


def test_trust_store_from_openssl_is_replaced(node: Node) -> None:
    node.write("ca.pem", pkcs12_trust_store("secret", ROOT))
    node.edit({"ssl.truststore.type": None, "ssl.truststore.password": "secret"})
    assert list(node.problems()) == ["trust-store"]
    node.write("ca.pem", jks("secret", trusted=[ROOT]))
    assert not node.problems()


def test_the_nodes_principals_become_super_users(node: Node) -> None:
    node.edit({"authorizer.class.name": STANDARD_AUTHORIZER, "inter.broker.listener.name": "SSL"})
    assert node.problems() == {"super-user": ["User:ANONYMOUS", "User:CN=node"]}
    node.start()
    assert "AUTHORIZATION_FAILED" in node.report()["unseen"][0]
    node.stop()
    node.edit({"allow.everyone.if.no.acl.found": "true"})
    assert not node.problems()
    node.edit({"allow.everyone.if.no.acl.found": None})
    node.edit({"super.users": "User:ANONYMOUS;User:CN=node"})
    assert not node.problems()


def test_only_an_acl_that_allows_replaces_a_super_user(node: Node) -> None:
    user = "User:ANONYMOUS"
    node.edit({"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": user})
    node.start()
    node.edit({"super.users": None})
    adding = ("acls", "add", "--cluster", "--operation", "ClusterAction")
    Commands(node.bootstrap).run(*adding, "--allow-principal", user, "--allow-host", "10.0.0.0/8")
    assert not node.problems()
    Commands(node.bootstrap).run(*adding, "--deny-principal", user)
    assert node.problems() == {"super-user": [user]}


def test_deleted_scram_user_waits_for_a_snapshot(node: Node) -> None:
    node.start()
    commands, password = Commands(node.bootstrap), node.write("password", "secret")
    for name in ("alice", "bob", "shipping"):
        commands.run("users", "set", name, "--password-file", password)
    commands.run("users", "delete", "shipping")
    assert node.problems() == {"scram-users": ["alice", "bob"]}
    node.stop()
    node.edit({"metadata.log.max.snapshot.interval.ms": 200})
    node.start()
    wait_until(lambda: not node.report()["findings"])
    node.stop()
    node.edit({"metadata.log.max.snapshot.interval.ms": None})
    node.start()
    commands.run("users", "delete", "bob")
    assert not node.problems()


@pytest.mark.parametrize(
    ("key", "values", "later"),
    [
        ("log.local.retention.bytes", [100], {"log.retention.bytes": 50}),
        ("num.replica.fetchers", [2, 4], {}),
        ("metric.reporters", ["shop.Reporter"], {}),
        ("log.cleaner.threads", [2], {"log.cleaner.dedupe.buffer.size": 2 << 20}),
        ("max.connections", [90], {"minikafka.ignore.dynamic.network.configs": "true"}),
    ],
)
def test_conflicting_config_is_deleted(
    node: Node, key: str, values: list[object], later: dict[str, object]
) -> None:
    node.start()
    node.alter("broker", "--set", "log.retention.ms=31536000000")
    for value in values:
        node.alter("broker", "--set", f"{key}={value}")
    node.edit(later)
    assert node.problems() == {"config-conflict": [key]}
    if key == "num.replica.fetchers":
        node.edit({key: values[-1]})
    else:
        node.alter("broker", "--delete", key)
    assert not node.problems()


def test_list_is_set_without_its_repetition(node: Node) -> None:
    node.start()
    # A broker refuses this value, which earlier versions have stored. A controller does not check.
    config = alter.AlterableConfig(name="log.cleanup.policy", value="compact,compact")
    resource = alter.AlterConfigsResource(resource_type=4, resource_name="", configs=[config])
    with Peer(node.host, node.controller_port) as peer:
        peer.call(alter.IncrementalAlterConfigsRequest(resources=[resource]), 1)
    node.alter("broker", "--set", "log.retention.ms=1000000000")  # This waits for the broker.
    assert node.problems() == {"repeated-value": ["log.cleanup.policy"]}
    node.alter("broker", "--set", "log.cleanup.policy=compact,delete")
    assert not node.problems()


def test_small_segments_from_kafka_3_are_raised(node: Node) -> None:
    path = node.log_dir / f"{METADATA}/{0:020d}.log"
    data = path.read_bytes().replace(b"1048576", b"1000000")
    batches = (encode_batch(h, data[at + HEADER_BYTES : at + h.size_bytes]) for at, h in walk(data))
    path.write_bytes(b"".join(batches))
    assert node.problems() == {"topic-config": ["orders segment.bytes=1000000"]}
    node.start()
    node.alter("topic", "orders", "--set", "segment.bytes=1048576")
    assert not node.problems()


def test_damage_is_repaired_and_the_saved_records_are_moved(node: Node) -> None:
    flip_bit(node.log_dir / f"orders-0/{0:020d}.log", 150_000)
    node.edit(EAGER_CHECK)
    node.start()
    (mark,) = wait_until(lambda: list(node.log_dir.glob("*/*.damaged")))
    hidden = mark.rename(node.directory / "mark")  # A full disk would not have taken it.
    wait_until(lambda: node.problems() == {"replica-damaged": ["orders-0"]})
    node.stop()
    hidden.rename(mark)
    assert node.problems() == {"replica-damaged": ["orders-0"]}
    assert run("storage", "repair", "-c", node.properties_file, "--yes").code == 0
    for path in node.problems()["cut-files"]:
        shutil.move(path, node.directory)
    assert not node.problems()


@pytest.mark.parametrize(
    ("name", "code"),
    [
        (f"orders-0/{10:020d}.log", "replica-damaged"),
        ("orders-0", "replica-absent"),
        ("orders-0/partition.metadata", "replica-absent"),
    ],
)
def test_files_that_a_stopped_node_has_lost_come_back(node: Node, name: str, code: str) -> None:
    away = (node.log_dir / name).rename(node.directory / "away")
    assert node.problems() == {code: ["orders-0"]}
    away.rename(node.log_dir / name)
    assert not node.problems()


def test_backup_that_was_copied_over_a_log_is_noticed(node: Node) -> None:
    node.write("data/orders-0/.segments-0-1", "")
    assert node.problems() == {"replica-damaged": ["orders-0"]}
    node.start()
    wait_until(lambda: not node.problems())


def test_failed_replica_and_unfinished_copy_end_after_a_start(node: Node) -> None:
    copy = node.log_dir / f"orders-0.{'a' * 32}-future"
    shutil.copytree(node.log_dir / "orders-0", copy)
    (node.log_dir / ".kafka_cleanshutdown").unlink()
    node.write("data/.flushed_shutdown", encode_flushed_shutdown(1, {("orders", 0): RECORD_COUNT}))
    assert node.problems() == {"replica-damaged": ["orders-0"], "unfinished-copy": [str(copy)]}
    node.start()
    wait_until(lambda: not node.problems())


def test_new_disk_is_formatted_and_loses_its_folder(node: Node) -> None:
    (folder := node.directory / "disk/lost+found").mkdir(parents=True)
    node.edit({"log.dirs": f"{node.log_dir},{folder.parent}"})
    assert node.problems()["unformatted"] == [str(folder.parent)]
    cluster_id = parse_properties((node.log_dir / "meta.properties").read_text())["cluster.id"]
    options = (f"--cluster-id={cluster_id}", "--ignore-formatted")
    assert run("storage", "format", "-c", node.properties_file, *options).code == 0
    assert node.problems() == {"directory-entry": [str(folder)]}
    shutil.move(folder, node.directory)
    assert not node.problems()


def test_old_copy_of_the_metadata_log_is_moved(node: Node) -> None:
    (directory := node.directory / "metadata").symlink_to(node.log_dir)
    node.edit({"metadata.log.dir": directory})
    assert not node.problems()
    directory.unlink()
    shutil.copytree(old := node.log_dir / METADATA, directory / METADATA)
    meta = (node.log_dir / "meta.properties").read_text()
    node.write("metadata/meta.properties", re.sub("directory.id=.*", "", meta))
    assert node.problems() == {"directory-entry": [str(old)]}
    shutil.move(old, node.directory)
    assert not node.problems()


def test_refused_metadata_leads_to_the_doctors_advice(node: Node) -> None:
    path = node.write(f"data/{METADATA}/metadata-conflict", "Delete this file.")
    assert node.problems() == {"metadata-conflict": [str(node.log_dir)]}
    assert node.report()["findings"][0]["remedy"] == "Delete this file."
    path.unlink()
    assert not node.problems()


def test_a_safer_default_is_a_note_until_the_file_has_its_remedy(node: Node) -> None:
    notes = {each["subjects"][0]: each for each in node.report()["notes"]}
    assert {each["code"] for each in notes.values()} == {"kafka-weaker-default"}
    assert "a power failure can lose" in notes["log.flush.interval.messages"]["problem"]
    assert "one replica" in notes["default.replication.factor"]["problem"]
    assert "min.insync.replicas" not in notes  # The cluster has stored it.
    remedies = dict(re.findall(r"Set (\S+)=(\d+)", str(notes)))
    remedies |= {"log.retention.hours": "-1", "offsets.retention.minutes": "100000"}
    assert {"log.retention.ms", "offsets.retention.minutes"} < notes.keys()
    node.edit(remedies)
    left = {each["subjects"][0] for each in node.report()["notes"]}
    assert left == {  # No setting of the node gives Kafka these safeguards.
        "eligible.leader.replicas.version",
        "errors.deadletterqueue.topic.name",
        "share.isolation.level",
        "compression.type",
        "cleanup.policy",
        "acks",
        "log.dirs",
        "ssl.client.auth",
    }
    node.edit(dict.fromkeys(remedies) | {"minikafka.emulate.kafka": "true"})
    assert [each["code"] for each in node.report()["notes"]] == ["kafka-ignored"]


def test_a_journal_matters_only_after_a_crash_and_a_clean_stop_removes_it(node: Node) -> None:
    node.start()
    with Producer(node.bootstrap) as producer:
        producer.send("orders", b"last")
    assert (node.log_dir / JOURNAL_FOLDER).is_dir()
    assert not node.problems()
    node.kill()
    assert node.problems() == {"journal": [str(node.log_dir)]}
    node.start()
    assert node.stop() == 0
    assert not node.problems()
