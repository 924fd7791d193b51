"""Locks out users whose passwords are in the settings, and refuses references as passwords."""

import asyncio
import json
import re
import shlex
import shutil

import pytest
from cluster.node.test_image_variables import node as started
from harness.brokers import processes
from harness.brokers.broker import RunningBroker, free_port
from harness.guides import blocks
from harness.protocol.peer import Peer
from harness.security.logins import (
    PLAIN,
    SHA_256,
    SHA_512,
    Client,
    config_change,
    on_ports,
    password_change,
)
from harness.tools.commands import PATIENT, Commands
from harness.tools.examinations import codes, examine_at_home, found
from harness.waiting import wait_until

from minikafka.cli.commands.users import other_passwords
from minikafka.protocol.errors import ErrorCode
from minikafka.testing import Cluster

pytestmark = pytest.mark.own_broker

EVERY = ["PLAIN", SHA_256, SHA_512]
UNAFFECTED = "the users of PLAIN are unaffected"
STARTED = "Kafka Server started"
KEY = "listener.name.client.plain.sasl.jaas.config"
PACKAGE = "org.apache.kafka.common.config.provider"


def accepting(port, user, password):
    """Return the mechanisms with which a login succeeds."""

    async def accepts(mechanism):
        client = await Client.connect(port, "127.0.0.1")
        code = await client.log_in(user, password, mechanism)
        client.transport.close()
        await client.ends()
        return not code

    return [each for each in EVERY if asyncio.run(accepts(each))]


def logged_in(bootstrap, user, password):
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": SHA_256}
    login |= {"sasl.username": user, "sasl.password": password}
    return Commands(bootstrap, (*PATIENT, *(f"-X{key}={text}" for key, text in login.items())))


def two_nodes(tmp_path):
    """Return commands for a broker, and the variables of a controller and of that broker."""
    port, quorum = free_port(), free_port()
    commands = Commands(f"127.0.0.1:{port}")
    shared = {
        "KAFKA_CONTROLLER_QUORUM_VOTERS": f"1@127.0.0.1:{quorum}",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_SASL_ENABLED_MECHANISMS": f"PLAIN,{SHA_256}",  # No listener offers them.
    }
    controller = shared | {
        "KAFKA_NODE_ID": 1,
        "KAFKA_PROCESS_ROLES": "controller",
        "KAFKA_LISTENERS": f"CONTROLLER://127.0.0.1:{quorum}",
        "KAFKA_LOG_DIRS": tmp_path / "1",
    }
    broker = shared | {
        "KAFKA_NODE_ID": 2,
        "KAFKA_PROCESS_ROLES": "broker",
        "KAFKA_LISTENERS": f"PLAINTEXT://127.0.0.1:{port}",
        "KAFKA_LOG_DIRS": tmp_path / "2",
    }
    return commands, controller, broker


def follow_guide(commands):
    text = "".join(each.text for each in blocks("operating/security.md", "Locking a user out"))
    lines = re.findall(r"(?m)^\$ minikafka (.*)", text.replace("\\\n", ""))
    return "".join(commands.run(*shlex.split(line)).err for line in lines)


def test_guide_locks_out_the_users_of_bitnamis_variables(tmp_path):
    port, inner = free_port(), free_port()
    operator = Commands(f"127.0.0.1:{inner}")
    shared = {
        "KAFKA_CFG_LOG_DIRS": tmp_path / "data",
        "KAFKA_CFG_LISTENERS": f"CLIENT://127.0.0.1:{port},INNER://127.0.0.1:{inner}",
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CLIENT:SASL_PLAINTEXT,INNER:PLAINTEXT",
        "KAFKA_CFG_INTER_BROKER_LISTENER_NAME": "INNER",
        "KAFKA_CFG_AUTHORIZER_CLASS_NAME": "org.apache.kafka.metadata.authorizer."
        "StandardAuthorizer",
        "KAFKA_CFG_SUPER_USERS": "User:ANONYMOUS;User:admin",
    }
    old = {"KAFKA_CLIENT_USERS": "admin,shipping", "KAFKA_CLIENT_PASSWORDS": "leaked,parcel"}
    new = {"KAFKA_CLIENT_USERS": "admin", "KAFKA_CLIENT_PASSWORDS": "fresh"}

    def old_logins():
        return accepting(port, "admin", "leaked"), accepting(port, "shipping", "parcel")

    with started(tmp_path / "log", shared | old) as wait_for:
        wait_for(STARTED)
        wait_until(lambda: old_logins() == (EVERY, EVERY))
        admin = logged_in(f"127.0.0.1:{port}", "admin", "leaked")
        for words in (("set", "admin"), ("delete", "shipping")):
            refusal = admin.run("users", *words, stdin=b"fresh\n", code=1).err
            assert "POLICY_VIOLATION" in refusal
            assert "KAFKA_CLIENT_USERS" in refusal
        admin.run("users", "set", "shipping", stdin=b"parcel\n")
        assert old_logins() == (EVERY, EVERY)
    with started(tmp_path / "log", shared | new) as wait_for:
        wait_for(STARTED)
        wait_until(lambda: accepting(port, "admin", "fresh") == EVERY)
        assert f"{UNAFFECTED} (listeners: CLIENT)" in follow_guide(operator)
        wait_until(lambda: old_logins() == ([], []))
        assert accepting(port, "user", "bitnami") == []
    with started(tmp_path / "log", shared) as wait_for:
        wait_for("KAFKA_CLIENT_PASSWORDS: must be set")


def test_broker_warns_of_users_that_have_left_its_list(tmp_path):
    port, log, warning = free_port(), tmp_path / "log", "does not list them"
    shared = {
        "KAFKA_CFG_LOG_DIRS": tmp_path / "data",
        "KAFKA_CFG_LISTENERS": f"SASL_PLAINTEXT://127.0.0.1:{port}",
        "KAFKA_CFG_SECURITY_INTER_BROKER_PROTOCOL": "SASL_PLAINTEXT",
    }
    old = {"KAFKA_CLIENT_USERS": "admin,gone,kept", "KAFKA_CLIENT_PASSWORDS": "a,g,k"}
    new = {"KAFKA_CLIENT_USERS": "admin", "KAFKA_CLIENT_PASSWORDS": "a"}
    admin = logged_in(f"127.0.0.1:{port}", "admin", "a")
    with started(log, shared | old) as wait_for:
        wait_for(STARTED)
        wait_until(lambda: accepting(port, "admin", "a") == EVERY)
        admin.run("users", "set", "own", stdin=b"o\n")
        assert warning not in log.read_text()
    with started(log, shared | new) as wait_for:
        wait_for(STARTED)
        assert f"{warning}: gone, kept. " in log.read_text()
        admin.run("users", "delete", "gone")
        admin.run("users", "set", "kept", stdin=b"k\n")
    with started(log, shared | new) as wait_for:
        wait_for(STARTED)
        assert warning not in log.read_text()
        assert accepting(port, "gone", "g") == []
        assert accepting(port, "kept", "k") == [SHA_256, SHA_512]


def test_default_user_is_refused_while_the_variables_omit_it(tmp_path):
    port, quorum = free_port(), free_port()
    defaults = {
        "KAFKA_CFG_LOG_DIRS": tmp_path / "data",
        "KAFKA_CFG_LISTENERS": f"CLIENT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{quorum}",
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CLIENT:SASL_PLAINTEXT,"
        "CONTROLLER:SASL_PLAINTEXT",
        "KAFKA_CFG_INTER_BROKER_LISTENER_NAME": "CLIENT",
    }
    with started(tmp_path / "log", defaults) as wait_for:
        wait_for("KAFKA_CONTROLLER_PASSWORD and KAFKA_CLIENT_PASSWORDS: must be set")
    for users, passwords, accepted in (
        ("", "bitnami", EVERY),
        ("app", "own", []),
        ("app,user", "own,bitnami", EVERY),
    ):
        chosen = {"KAFKA_CLIENT_USERS": users, "KAFKA_CLIENT_PASSWORDS": passwords}
        chosen["KAFKA_CONTROLLER_PASSWORD"] = "bitnami"  # The refusal has advised this.
        with started(tmp_path / "log", defaults | chosen) as wait_for:
            wait_for(STARTED)
            wait_until(lambda expected=accepted: accepting(port, "user", "bitnami") == expected)


def test_controller_only_node_protects_its_users_from_forwarded_changes(tmp_path):
    commands, controller, broker = two_nodes(tmp_path)
    controller["KAFKA_MINIKAFKA_SCRAM_USERS"] = "shipping=parcel"
    with started(tmp_path / "log-1", controller), started(tmp_path / "log-2", broker) as wait_for:
        wait_for(STARTED)
        wait_until(lambda: commands.json("users", "list"))
        assert "Node 1 lists the user" in commands.run("users", "delete", "shipping", code=1).err
        # A rolling change of passwords needs this, because nodes send their lists directly.
        with Peer("127.0.0.1", int(controller["KAFKA_LISTENERS"].rpartition(":")[2])) as peer:
            (result,) = peer.call(password_change("shipping", "new", SHA_256), 0).results
        assert result.error_code == ErrorCode.NONE


def test_controller_refuses_references_by_providers_that_the_broker_lacks(tmp_path):
    commands, controller, broker = two_nodes(tmp_path)
    controller["KAFKA_CONFIG_PROVIDERS"] = "file"
    with started(tmp_path / "log-1", controller), started(tmp_path / "log-2", broker) as wait_for:
        wait_for(STARTED)
        for address in (commands.bootstrap, controller["KAFKA_LISTENERS"]):
            with Peer("127.0.0.1", int(address.rpartition(":")[2])) as peer:
                for value, code in (
                    (f'{PLAIN} user_a="${{file:/a:b}}";', ErrorCode.INVALID_REQUEST),
                    (f'{PLAIN} user_a="${{other:/a:b}}";', ErrorCode.NONE),
                    (None, ErrorCode.NONE),
                ):
                    assert (
                        peer.call(config_change("2", KEY, value), 1).responses[0].error_code == code
                    )


def test_restored_backup_brings_a_user_back_until_it_is_deleted_again(tmp_path):
    node, port = RunningBroker(tmp_path / "node"), free_port()
    commands = Commands(node.bootstrap)
    node.configure(on_ports(node, port))
    with node:
        commands.run("users", "set", "shipping", stdin=b"parcel\n")
        node.stop()
        shutil.copytree(node.log_dir, tmp_path / "backup")
        for _ in range(2):
            shutil.rmtree(node.log_dir)
            shutil.copytree(tmp_path / "backup", node.log_dir)
            node.start()
            wait_until(lambda: accepting(port, "shipping", "parcel") == [SHA_256, SHA_512])
            commands.run("users", "delete", "shipping")
            wait_until(lambda: not accepting(port, "shipping", "parcel"))
            node.stop()


def test_failed_lookup_changes_neither_output_nor_status(monkeypatch):
    with Cluster(listeners={"LOGIN": {"kind": "plain", "tls": False}}) as kafka:

        def messages():
            words = ("users", "set", "shop", "-m", SHA_256, "--json")
            done = Commands(kafka.bootstrap).run(*words, stdin=b"new\n")
            assert json.loads(done.out) == {"user": "shop", "mechanisms": [SHA_256]}
            return done.err

        assert UNAFFECTED in messages()
        with kafka.faults.error("DescribeConfigs", "CLUSTER_AUTHORIZATION_FAILED"):
            assert messages() == ""
        monkeypatch.setattr(other_passwords, "_LOOKUP_S", 0.1)
        with kafka.faults.drop_response("DescribeConfigs"):
            assert messages() == ""


def test_unresolved_reference_in_the_file_is_not_a_password(tmp_path):
    node, port, secrets = RunningBroker(tmp_path / "node"), free_port(), tmp_path / "secrets"
    secrets.write_text("bob=real\n")
    missing, present = (f"${{file:{secrets}:{user}}}" for user in ("alice", "bob"))
    settings = {
        "config.providers": "file",
        "config.providers.file.class": f"{PACKAGE}.FileConfigProvider",
        KEY: f'{PLAIN} user_alice="{missing}" user_bob="{present}";',
        "minikafka.scram.users": f"alice={missing}\\nbob={present}",
    }
    node.configure(on_ports(node, port) | settings)
    with node:
        wait_until(lambda: accepting(port, "bob", "real") == EVERY)
        assert accepting(port, "alice", missing) == []
        report = asyncio.run(examine_at_home(node))
        finding = found(report, "configs-unapplied")
        assert (finding.is_note, set(finding.subjects)) == (False, {KEY, "minikafka.scram.users"})
        assert missing not in finding.problem
        node.stop()
        secrets.write_text("alice=found\nbob=real\n")
        node.start()
        wait_until(lambda: accepting(port, "alice", "found") == EVERY)
        assert "configs-unapplied" not in codes(asyncio.run(examine_at_home(node)))


async def test_doctor_allows_for_variables_that_only_the_node_has(tmp_path, monkeypatch):
    environment = processes._environment() | {"ALICE": "real"}
    monkeypatch.setattr(processes, "_environment", lambda: environment)
    node = RunningBroker(tmp_path)
    settings = {
        "config.providers": "env",
        "config.providers.env.class": f"{PACKAGE}.EnvVarConfigProvider",
        KEY: f'{PLAIN} user_alice="${{env:ALICE}}";',
        "minikafka.metrics.port": str(free_port()),
    }
    node.configure(on_ports(node, free_port()) | settings)
    with node:
        report = await examine_at_home(node)
        assert "configs-unapplied" not in {each.code for each in (*report.findings, *report.notes)}
        node.stop()
        assert found(await examine_at_home(node), "configs-unapplied").is_note
        del environment["ALICE"]
        node.start()
        assert not found(await examine_at_home(node), "configs-unapplied").is_note
