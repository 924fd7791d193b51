"""The doctor reports unsafe settings while the node runs, and the next start refuses them."""

import json
import os
import socket
import subprocess
import sys

import pytest
from harness.brokers import processes
from harness.brokers.broker import Listener, RunningBroker, free_port, listener_settings
from harness.security.certificates import Identity
from harness.security.logins import OAUTHBEARER, SCRAM
from harness.tools.examinations import codes, examine_at_home, found
from unit.security.test_oauth_tokens import key_set

from minikafka.doctor import node_examination
from minikafka.server.settings.keys.sasl import JWT_VALIDATOR
from minikafka_client import Admin, ResourceType

pytestmark = pytest.mark.own_broker

BROKER = [sys.executable, "-m", "minikafka.broker"]
PROVIDERS = "org.apache.kafka.common.config.provider"
HANDLER = "listener.name.in.oauthbearer.sasl.server.callback.handler.class"
TOKEN_KEY = "delegation.token.secret.key"


def run_until_exit(node, environment):
    command = [*BROKER, str(node.properties_file)]
    return subprocess.run(
        command, env=environment, capture_output=True, text=True, timeout=120, check=False
    )


async def test_doctor_and_node_name_the_setting_that_makes_the_node_start(tmp_path, monkeypatch):
    node, root, keys = RunningBroker(tmp_path / "node"), Identity("CN=root"), tmp_path / "keys"
    keys.write_bytes(key_set("ec"))
    (tmp_path / "ca.pem").write_text(root.pem)
    (tmp_path / "secrets").write_text("tokens=real")
    allowed = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={keys.as_uri()}"
    environment = processes._environment() | {"KAFKA_OPTS": allowed}
    monkeypatch.setattr(processes, "_environment", lambda: environment)
    safe = listener_settings(node, Listener("IN", free_port(), "SASL_SSL")) | {
        "ssl.keystore.location": Identity("CN=node", root).write_pem(tmp_path / "node.pem"),
        "ssl.truststore.location": (tmp_path / "ca.pem").as_posix(),
        "listener.name.in.ssl.client.auth": "required",
        "sasl.enabled.mechanisms": "OAUTHBEARER",
        "listener.name.in.oauthbearer.sasl.jaas.config": f"{OAUTHBEARER};",
        HANDLER: JWT_VALIDATOR,
        "sasl.oauthbearer.jwks.endpoint.url": keys.as_uri(),
        "sasl.oauthbearer.expected.issuer": "shop",
        "sasl.oauthbearer.expected.audience": "kafka",
        "config.providers": "file,env",
        "config.providers.file.class": f"{PROVIDERS}.FileConfigProvider",
        "config.providers.env.class": f"{PROVIDERS}.EnvVarConfigProvider",
        TOKEN_KEY: f"${{file:{tmp_path.as_posix()}/secrets:tokens}}",
    }
    unsafe = {
        "sasl.oauthbearer.expected.issuer": {"sasl.oauthbearer.expected.issuer": ""},
        HANDLER: {HANDLER: "", "sasl.oauthbearer.jwks.endpoint.url": ""},
        "ssl.truststore.location": {"ssl.truststore.location": ""},
        TOKEN_KEY: {TOKEN_KEY: "${undeclared:key}"},
    }
    node.configure(safe)
    with node:
        assert "wrong-setting" not in codes(await examine_at_home(node))
        for named, changes in unsafe.items():
            node.configure(safe | changes)
            assert named in found(await examine_at_home(node), "wrong-setting").problem
        node.stop()
        node.configure(safe | {TOKEN_KEY: "${env:ONLY_THE_NODE_HAS_THIS}"})
        report = await examine_at_home(node)
        assert not any(TOKEN_KEY in each.problem for each in report.findings)
        assert any(TOKEN_KEY in each for each in report.unseen)
        for named, changes in unsafe.items():
            node.configure(safe | changes)
            done = run_until_exit(node, environment)
            assert (done.returncode, named in done.stderr) == (2 if named == TOKEN_KEY else 1, True)
        node.configure(safe)
        node.start()


@pytest.mark.parametrize(
    ("named", "module"),
    [
        ("PKCS12", "cryptography.hazmat.primitives.serialization.pkcs12"),
        ("signed tokens", "minikafka.server.security.sasl.jwks"),
    ],
)
async def test_doctor_reports_that_only_the_running_node_has_an_extra(
    tmp_path, monkeypatch, named, module
):
    node, keys, store = RunningBroker(tmp_path / "node"), tmp_path / "keys", tmp_path / "node.p12"
    keys.write_bytes(key_set("ec"))
    store.write_bytes(Identity("CN=node").pkcs12("secret"))
    allowed = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={keys.as_uri()}"
    environment = processes._environment() | {"KAFKA_OPTS": allowed}
    monkeypatch.setattr(processes, "_environment", lambda: environment)
    monkeypatch.setenv("KAFKA_OPTS", allowed)
    settings = listener_settings(node, Listener("IN", free_port(), "SASL_SSL")) | {
        "ssl.keystore.location": store.as_posix(),
        "ssl.keystore.password": "secret",
        "sasl.enabled.mechanisms": "OAUTHBEARER",
        "listener.name.in.oauthbearer.sasl.jaas.config": f"{OAUTHBEARER};",
        HANDLER: JWT_VALIDATOR,
        "sasl.oauthbearer.jwks.endpoint.url": keys.as_uri(),
        "sasl.oauthbearer.expected.issuer": "shop",
        "sasl.oauthbearer.expected.audience": "kafka",
    }
    node.configure(settings)
    with node:
        monkeypatch.setitem(sys.modules, module, None)
        problem = found(await examine_at_home(node), "wrong-setting").problem
    assert (named in problem, "the extra minikafka[security]" in problem) == (True, True)


async def test_doctor_reports_unsafe_stored_configs_that_the_running_node_accepts(tmp_path):
    node, root = RunningBroker(tmp_path / "node"), Identity("CN=root")
    oauth = "listener.name.in.oauthbearer."
    static = listener_settings(node, Listener("IN", free_port(), "SASL_SSL")) | {
        "ssl.keystore.location": Identity("CN=node", root).write_pem(tmp_path / "node.pem"),
        "sasl.enabled.mechanisms": "SCRAM-SHA-256",
        "listener.name.in.scram-sha-256.sasl.jaas.config": f"{SCRAM};",
        "minikafka.metrics.port": str(free_port()),
    }
    stored = {
        "listener.name.in.sasl.enabled.mechanisms": "SCRAM-SHA-256,OAUTHBEARER",
        f"{oauth}sasl.jaas.config": f"{OAUTHBEARER};",
    }
    node.configure(static)
    with node:
        async with Admin(node.bootstrap) as admin:
            await admin.alter_configs(ResourceType.BROKER, node.node_id, stored)
        assert not {"wrong-setting", "configs-unapplied"} & {*codes(await examine_at_home(node))}
        # The changed file stands for an older node, which runs with what this version refuses.
        node.configure(expecting := static | {"sasl.oauthbearer.expected.issuer": "shop"})
        assert HANDLER in found(await examine_at_home(node), "wrong-setting").problem
        node.stop()
        node.configure(expecting)
        done = run_until_exit(node, processes._environment())
        assert (done.returncode, HANDLER in done.stderr) == (1, True)
        node.configure(static)
        node.start()


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux shows a process's variables")
async def test_doctor_counts_the_variables_that_only_the_running_node_has(tmp_path, monkeypatch):
    node, root = RunningBroker(tmp_path / "node"), Identity("CN=root")
    (trusted := tmp_path / "ca.pem").write_text(root.pem)
    variables = {"KAFKA_OPTS": f"-Djavax.net.ssl.trustStore={trusted}", "SET": "real"}
    environment = processes._environment() | variables
    monkeypatch.setattr(processes, "_environment", lambda: environment)
    settings = listener_settings(node, Listener("IN", free_port(), "SSL")) | {
        "ssl.keystore.location": Identity("CN=node", root).write_pem(tmp_path / "node.pem"),
        "ssl.client.auth": "required",
        "config.providers": "env",
        "config.providers.env.class": f"{PROVIDERS}.EnvVarConfigProvider",
    }
    node.configure(settings | {TOKEN_KEY: "${env:SET}"})
    with node:
        assert "wrong-setting" not in codes(await examine_at_home(node))
        node.configure(settings | {TOKEN_KEY: "${env:NOT_SET}"})
        assert TOKEN_KEY in found(await examine_at_home(node), "wrong-setting").problem


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux shows a process's variables")
async def test_doctor_reports_a_refusal_that_the_nodes_own_start_causes(tmp_path, monkeypatch):
    with RunningBroker(tmp_path) as node:
        # This stands for an older node, which has started with a value that this version refuses.
        refused = ({}, ["num.partitions=0"])
        monkeypatch.setattr(node_examination, "variables_and_overrides", lambda _: refused)
        assert "num.partitions" in found(await examine_at_home(node), "wrong-setting").problem


@pytest.mark.skipif(sys.platform != "linux", reason="127.0.0.2 stands in for the network")
@pytest.mark.parametrize(
    ("words", "variables", "is_open"),
    [
        ([], {}, False),
        ([], {"KAFKA_HOME": "/opt/kafka", "KAFKA_NUM_PARTITIONS": "2"}, False),
        (["--override=listeners=PLAINTEXT://:0"], {}, True),
        ([], {"KAFKA_LISTENERS": "PLAINTEXT://:0"}, True),
        (["--override=advertised.listeners=PLAINTEXT://localhost:0"], {}, True),
    ],
)
def test_node_without_an_address_stays_on_this_machine(tmp_path, words, variables, is_open):
    kept = {key: value for key, value in os.environ.items() if "KAFKA_" not in key}
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    command = [*BROKER, "--port", "0", *words]
    with subprocess.Popen(command, cwd=tmp_path, env=kept | variables, **pipes) as process:
        try:
            port = json.loads(process.stdout.readline())["port"]
            for host, is_reached in (("127.0.0.1", True), ("127.0.0.2", is_open)):
                with socket.socket() as probe:
                    assert (probe.connect_ex((host, port)) == 0) == is_reached
        finally:
            process.kill()
        assert ("set listeners=PLAINTEXT://:" in process.stderr.read()) != is_open


async def test_doctor_reports_an_extra_that_only_a_stored_config_needs(tmp_path, monkeypatch):
    node, root, store = RunningBroker(tmp_path / "node"), Identity("CN=root"), tmp_path / "node.p12"
    store.write_bytes(Identity("CN=node", root).pkcs12("secret"))
    static = {
        "ssl.keystore.location": Identity("CN=node", root).write_pem(tmp_path / "node.pem"),
        "minikafka.metrics.port": str(free_port()),
    }
    node.configure(listener_settings(node, Listener("IN", free_port(), "SSL")) | static)
    stored = {
        "listener.name.in.ssl.keystore.location": store.as_posix(),
        "listener.name.in.ssl.keystore.password": "secret",
    }
    with node:
        async with Admin(node.bootstrap) as admin:
            await admin.alter_configs(ResourceType.BROKER, node.node_id, stored)
        assert codes(await examine_at_home(node)) == []
        monkeypatch.setitem(
            sys.modules, "cryptography.hazmat.primitives.serialization.pkcs12", None
        )
        assert (
            "minikafka[security]" in found(await examine_at_home(node), "configs-unapplied").problem
        )
