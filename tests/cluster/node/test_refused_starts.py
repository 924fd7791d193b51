"""The doctor predicts that a node or the image's registry will refuse its settings, and the way
forward that the refusal names leads to a running one.
"""

import json
import os
import re
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest
from cluster.node.test_image_variables import environment, run
from harness.brokers.broker import Listener, RunningBroker, free_port, listener_settings
from harness.schemas.registry_requests import HttpRegistry, record
from harness.security.certificates import Identity
from harness.tools.commands import captured
from harness.tools.examinations import codes, examine_at_home
from unit.settings.test_data_directory import NAMED

from minikafka.cli.main import main
from minikafka.doctor import node_examination
from minikafka.server.node import container
from minikafka.server.settings.jaas_text import jaas_entry
from minikafka.testing import Cluster
from minikafka_client import Admin, NewTopic, ResourceType

pytestmark = pytest.mark.own_broker

AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
STORE = "SCHEMA_REGISTRY_KAFKASTORE_"
OPEN = "SCHEMA_REGISTRY_AUTHENTICATION_METHOD"


async def test_mistaken_keys_are_predicted_and_their_corrections_apply(tmp_path):
    node, root = RunningBroker(tmp_path / "node"), Identity("CN=root")
    (tmp_path / "ca.pem").write_text(root.pem)
    others = listener_settings(node, Listener("IN", free_port(), "SSL")) | {
        "ssl.keystore.location": Identity("CN=node", root).write_pem(tmp_path / "node.pem"),
        "ssl.truststore.location": str(tmp_path / "ca.pem"),
        "super.users": "User:ANONYMOUS",
    }
    mistakes = {
        "log.retention.days": "365",
        "authorizer.class": AUTHORIZER,
        "listener.name.inn.ssl.client.auth": "required",
    }
    node.configure(others | mistakes | {"minikafka.emulate.kafka": "true"})
    with node:
        node.configure(others | mistakes)  # The node keeps running, as it does before an upgrade.
        report = await examine_at_home(node)
        node.stop()
        refused = run({}, node.properties_file)
        lines = refused.stderr.removeprefix("minikafka-broker: ").splitlines()
        assert (refused.returncode, {each.split(":")[0] for each in lines}) == (2, set(mistakes))
        for each in (report, await examine_at_home(node)):
            predicted = [e.problem for e in each.findings if e.code == "wrong-setting"]
            assert predicted == [
                f"A node cannot start with {node.properties_file}: {line}." for line in lines
            ]
        corrected = {
            "log.retention.ms": re.search(r"log\.retention\.ms=(\d+)", refused.stderr)[1],
            re.search(r"so (\S+) would not secure", refused.stderr)[1]: AUTHORIZER,
            "listener.name.in.ssl.client.auth": "required",
        }
        node.configure(others | corrected)
        node.start()
        async with Admin(node.bootstrap) as admin:
            await admin.create_topic(NewTopic("orders"))
            configs = await admin.describe_configs(ResourceType.TOPIC, "orders")
        assert configs["retention.ms"].value == str(365 * 86_400_000)
        assert "wrong-setting" not in codes(await examine_at_home(node))


@pytest.mark.parametrize(
    ("variables", "problem"),
    [
        ({"KAFKA_LOG_DIRS": "/no/volume"}, "the volume at /var/lib/kafka/data is not used"),
        ({"KAFKA_LOG_RETENTION_DAYS": "30"}, "KAFKA_LOG_RETENTION_DAYS: "),
        ({"KAFKA_CFG_LISTENERS": "SASL_PLAINTEXT://:9092"}, "KAFKA_CLIENT_PASSWORDS: must be set"),
        ({}, None),
    ],
)
def test_doctor_predicts_the_refusal_of_a_container(variables, problem, tmp_path, monkeypatch):
    def predicted(*words):
        report = json.loads(captured(lambda: main(["doctor", "--json", *words]), b"").out)
        return [e["problem"] for e in report["findings"] if e["code"] == "wrong-setting"]

    (tmp_path / "mounts").write_text(NAMED.format("/var/lib/kafka/data"))
    monkeypatch.setattr(container, "MOUNT_TABLE", str(tmp_path / "mounts"))
    monkeypatch.setattr(node_examination, "HEALTH_FILE", str(tmp_path / "health"))
    monkeypatch.setattr(node_examination, "container_metrics_address", lambda: None)
    address = f"127.0.0.1:{free_port()}"
    shared = {"MINIKAFKA_IMAGE": "1", "MINIKAFKA_BOOTSTRAP_SERVER": address, "KAFKA_NODE_ID": "1"}
    for name, text in (shared | variables).items():
        monkeypatch.setenv(name, text)
    assert [problem in each for each in predicted()] == [True] * bool(problem)
    assert not predicted("-b", address)
    (tmp_path / "health").touch()  # The node has started, perhaps with a file of its own.
    assert not predicted()


@pytest.mark.parametrize(
    ("variables", "problem"),
    [
        ({f"{STORE}SASL_JAAS_CONFIG": "login"}, "--password-file"),
        ({f"{STORE}SSL_KEYSTORE_LOCATION": "/store"}, "--password-file"),
        ({"SCHEMA_REGISTRY_SCHEMA_COMPATIBILITY_LEVEL": "transitive_full"}, "FULL_TRANSITIVE"),
        ({f"{STORE}SASL_JAAS_CONFIG": "login", OPEN: "NONE"}, None),
        ({f"{STORE}SSL_TRUSTSTORE_LOCATION": "/store"}, None),
    ],
)
def test_doctor_predicts_the_refusal_of_the_registry(variables, problem, tmp_path, monkeypatch):
    monkeypatch.setattr(node_examination, "HEALTH_FILE", str(tmp_path / "health"))
    monkeypatch.setattr(node_examination, "container_metrics_address", lambda: None)
    address = f"127.0.0.1:{free_port()}"
    shared = dict.fromkeys(("MINIKAFKA_BOOTSTRAP_SERVER", f"{STORE}BOOTSTRAP_SERVERS"), address)
    for name, text in (shared | variables | {"MINIKAFKA_IMAGE": "1"}).items():
        monkeypatch.setenv(name, text)
    notes = json.loads(captured(lambda: main(["doctor", "--json"]), b"").out)["notes"]
    assert [problem in each["problem"] for each in notes] == [True] * bool(problem)


@contextmanager
def image_registry(variables, *options):
    """Yield a client of the image's registry, or the registry's output if it has exited."""
    path = {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
    with subprocess.Popen(
        [sys.executable, "-m", "minikafka", "start-container", "registry", "--port=0", *options],
        env=environment(variables | path | {"SCHEMA_REGISTRY_LISTENERS": "http://127.0.0.1:1"}),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        try:
            url = re.search(r"is at (\S+)", process.stdout.readline())
            yield HttpRegistry(url[1]) if url else process.stderr.read()
        finally:
            process.kill()


@pytest.mark.slow
def test_images_registry_lends_its_credentials_only_on_request(tmp_path):
    with Cluster(
        security={"kind": "plain", "tls": False, "users": {"registry": "secret"}}
    ) as cluster:
        login = jaas_entry("PLAIN", {"username": "registry", "password": "secret"})
        variables = {
            f"{STORE}BOOTSTRAP_SERVERS": f"SASL_PLAINTEXT://{cluster.bootstrap}",
            f"{STORE}SASL_MECHANISM": "PLAIN",
            f"{STORE}SASL_JAAS_CONFIG": login,
            "SCHEMA_REGISTRY_SCHEMA_COMPATIBILITY_LEVEL": "full",
        }
        with image_registry(variables) as refusal:
            variables |= dict(re.findall(r"(SCHEMA_REGISTRY_\w+)=(\w+)", refusal))
        with image_registry(variables) as registry:
            assert registry.register("s", record("R", "a")) == 1
            assert registry.get("/config") == {"compatibilityLevel": "FULL"}
        (users := tmp_path / "users").write_text("shop:secret\n")
        assert "--password-file" in refusal
        with image_registry(variables, "--password-file", users) as registry:
            assert registry.get("/subjects") == 401
