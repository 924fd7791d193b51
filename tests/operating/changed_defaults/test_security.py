"""Tries the rows about access on 0.14.0 and on this version, and follows their way forward."""

import json
from pathlib import Path

import pytest
from harness.brokers.broker import Listener, free_port, listener_settings
from harness.brokers.cluster_node import Node
from harness.protocol.peer import Peer, Topic, batch_of
from harness.security.logins import PLAIN
from harness.waiting import TIMEOUT_S, wait_until
from operating.changed_defaults.conditions import three_nodes
from operating.changed_defaults.rows import tries

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeRequest
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka_client import ResourceType
from minikafka_client.blocking import Admin

JAAS = "listener.name.in.plain.sasl.jaas.config"
WITH_ACLS = {"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": "User:ANONYMOUS"}


@pytest.fixture
def port() -> int:
    return free_port()


def entry(*users: str, login: str = "") -> str:
    own = f'username="{login}" password="secret"' if login else ""
    return " ".join([PLAIN, own, *(f'user_{each}="secret"' for each in users)]) + ";"


def with_sasl(node: Node, port: int) -> dict[str, str]:
    return listener_settings(node, Listener("IN", port, "SASL_PLAINTEXT")) | {
        "sasl.enabled.mechanisms": "PLAIN",
        JAAS: entry("shop"),
    }


def log_in(port: int, user: str = "shop", password: str = "secret") -> Peer | None:
    peer = Peer("127.0.0.1", port)
    peer.call(SaslHandshakeRequest(mechanism="PLAIN"), 1)
    login = SaslAuthenticateRequest(auth_bytes=f"\0{user}\0{password}".encode())
    if peer.call(login, 2).error_code:
        peer.socket.close()
        return None
    return peer


def admits(port: int, *login: str) -> bool:
    if peer := log_in(port, *login):
        peer.socket.close()
    return peer is not None


def may_write(port: int, topic: str) -> bool:
    with log_in(port) as peer:
        code = Topic(peer, topic).produce(batch_of(b"order")).error_code
    assert code in (ErrorCode.NONE, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    return code == ErrorCode.NONE


@tries("A node with a mistaken key")
def test_mistaken_authorizer(row, old, new, node, port) -> None:
    settings = with_sasl(node, port) | {"super.users": "User:ANONYMOUS"}
    old.serve(node, settings | {"authorizer.class": STANDARD_AUTHORIZER})
    old.run("minikafka topics create orders")
    assert may_write(port, "orders")
    assert "authorizer.class:" in new.refusal(node)
    for release in (old, new):
        release.serve(node, settings)
        assert may_write(port, "orders")
        release.serve(node, settings | WITH_ACLS)
        assert not may_write(port, "orders")


@tries("A node with Bitnami's variables")
def test_bitnamis_default_password(row, old, new, node, port) -> None:
    node.launcher = ["env", "KAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN"]
    old.serve(node, listener_settings(node, Listener("IN", port, "SASL_PLAINTEXT")))
    assert admits(port, "user", "bitnami")
    variable = row.advises("KAFKA_CLIENT_PASSWORDS")
    doctor = f"{' '.join(node.launcher)} minikafka doctor {node.properties_file}"
    assert variable in new.run(doctor, status=1)
    assert row.is_seen_in(new.refusal(node))
    node.launcher.append(f"{variable}={row.advises('bitnami')}")
    for release in (old, new):
        release.serve(node)
        assert admits(port, "user", "bitnami")


@tries("An ACL whose host has another spelling")
@pytest.mark.parametrize("host", ["::ffff:127.0.0.1", "127.0.0.001"])
def test_spellings_of_hosts(row, host: str, old, new, node, port) -> None:
    def writable() -> list[str]:
        return [topic for topic in ("denied", "allowed") if may_write(port, topic)]

    dormant = [
        f"--deny-principal User:shop --deny-host {host} --operation write --topic denied",
        f"--allow-principal User:shop --allow-host {host} --operation write --topic allowed",
    ]
    old.serve(node, with_sasl(node, port) | WITH_ACLS)
    old.run("minikafka topics create denied; minikafka topics create allowed")
    for acl in ("--allow-principal User:shop --operation write --topic denied", *dormant):
        old.run(f"minikafka acls add {acl}")
    wait_until(lambda: old.run(row.advises("minikafka acls list")).count(host) == 2)
    assert writable() == ["denied"]
    new.serve(node)
    assert writable() == ["allowed"]
    old.serve(node)
    assert writable() == ["denied"]
    for acl in dormant:
        old.run(f"minikafka acls remove {acl} --yes")
    new.serve(node)
    assert writable() == ["denied"]
    for acl in dormant:  # The upgrade guide has this step for going back.
        new.run(f"minikafka acls add {acl.replace(host, '127.0.0.1')}")
    old.serve(node)
    assert writable() == ["allowed"]


@tries("A DENY ACL with a host name")
@pytest.mark.parametrize(
    ("mistake", "corrected"),
    [
        ("User:shop --topic orders --deny-host localhost", "--deny-host 127.0.0.1"),
        ("User:shop --topic 'ord*'", "--topic ord --resource-pattern-type prefixed"),
        ("user:shop --topic orders", ""),
        ("'User:s*' --topic orders", ""),
    ],
    ids=["host", "name", "type", "principal"],
)
def test_denials_that_deny_nothing(row, mistake, corrected, old, new, node, port) -> None:
    def codes(release, status: int) -> list[str]:
        report = json.loads(release.run("minikafka doctor --json --watch 0", status))
        return [each["code"] for each in report["findings"]]

    acl = f"--operation write --deny-principal {mistake}"
    old.serve(node, with_sasl(node, port) | WITH_ACLS)
    old.run(f"""
        minikafka topics create orders
        minikafka acls add --allow-principal User:shop --operation write --topic orders
        minikafka acls add {acl}
    """)
    assert "ineffective-deny" not in codes(old, status=0)
    new.serve(node)
    assert may_write(port, "orders")
    assert "ineffective-deny" in codes(new, status=1)
    topic = "" if "--topic" in corrected else "--topic orders"
    new.run(f"""
        minikafka acls add --operation write --deny-principal User:shop {topic} {corrected}
        minikafka acls remove {acl} --yes
    """)
    wait_until(lambda: not may_write(port, "orders"))
    assert "ineffective-deny" not in codes(new, status=0)
    assert "INVALID_REQUEST" in new.run(f"minikafka acls add {acl}", status=1)


@tries("A stored JAAS entry")
@pytest.mark.parametrize("is_new", [False, True], ids=["old", "new"])
def test_removing_a_plain_user(row, is_new: bool, old, new, tmp_path: Path) -> None:
    def store(*users: str, login: str) -> None:
        with Admin(cluster.bootstrap) as admin:
            for node in cluster.nodes:
                configs = {JAAS: entry(*users, login=login)}
                admin.alter_configs(ResourceType.BROKER, str(node.node_id), configs)
        for port in ports:
            wait_until(lambda at=port: {each for each in everyone if admits(at, each)} == {*users})

    def replicates(timeout_ms: int = 30_000) -> bool:
        with cluster[0].peer(TIMEOUT_S) as peer:
            batch = batch_of(b"order")
            return not Topic(peer, "orders").produce(batch, timeout_ms=timeout_ms).error_code

    cluster, ports = three_nodes(tmp_path), [free_port() for _ in range(3)]
    everyone = ("first", "second", "third", "shop")
    for node, port in zip(cluster.nodes, ports, strict=True):
        between_brokers = {
            "inter.broker.listener.name": "IN",
            "sasl.mechanism.inter.broker.protocol": "PLAIN",
            JAAS: entry(*everyone, login="first"),
        }
        node.configure(cluster.node_settings | with_sasl(node, port) | between_brokers)
    (new if is_new else old).serve_cluster(cluster)
    cluster.create_topic("orders", assignment=[[0, 1, 2]], configs={"min.insync.replicas": "3"})
    assert replicates()
    with log_in(ports[0]) as removed, log_in(ports[0], "third") as kept:
        store("first", "second", "third", login="second")
        assert removed.is_closed() if is_new else removed.broker_ids()
        store("second", "third", login="second")
        assert replicates()
        store("third", login="second")
        assert not replicates(timeout_ms=2000) if is_new else replicates()
        assert kept.broker_ids()
