"""Clusters with `security`: every kind with every Python client, and the security faults."""

import json
import stat
import sys
from contextlib import closing
from pathlib import Path

import confluent_kafka
import pytest
from aiokafka import AIOKafkaProducer
from harness.waiting import wait_until
from simulation.security.rights.stage import producing
from testing.foreign_clients import PATIENCE_S
from testing.projects import Project

from minikafka.channel.connector import open_channel
from minikafka.channel.sasl_login import log_in
from minikafka.channel.sasl_mechanisms import plain
from minikafka.protocol.messages.create_delegation_token import (
    CreateDelegationTokenRequest,
    CreateDelegationTokenResponse,
)
from minikafka.protocol.messages.describe_delegation_token import (
    DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse,
)
from minikafka.protocol.messages.produce import ProduceResponse
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka.testing import Cluster, connect
from minikafka_client import Admin, AuthenticationError, AuthorizationError, Producer

RIGHTS = {"alice": ["write topic orders", "describe,write topic logs-*"]}
USERS = {"alice": 'a "b" \\ ü'}
KINDS = ["mtls", "plain", "scram-sha-256", "oauthbearer"]
MARKED = """
import pytest

@pytest.mark.kafka(security={"rights": {"alice": "read topic a"}})
def test_it(kafka, kafka_topic, kafka_producer, kafka_consumer):
    kafka_producer.send(kafka_topic, b"hello")
    assert next(iter(kafka_consumer)).value == b"hello"
    assert kafka.client_settings("java", "alice")["sasl.mechanism"] == "SCRAM-SHA-512"
"""
pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")  # of kafka-python


def secured(launcher, kind, brokers=1, **more):
    security = {"kind": kind, "users": USERS, "rights": RIGHTS, **more}
    config = {"connection.failed.authentication.delay.ms": 0}
    return Cluster(brokers, launcher=launcher, config=config, topics="orders", security=security)


def send(cluster, topic="orders", user="alice", **login):
    settings = cluster.client_settings("sdk", user, **login)
    with connect(Producer, cluster.bootstrap, client_id=user, **settings) as producer:
        return producer.send(topic, b"sdk")


def modes(directory):
    return {stat.S_IMODE(each.stat().st_mode) for each in (directory, *directory.iterdir())}


def texts(cluster, kind):
    return " ".join(event.text for event in cluster.events() if event.kind == kind)


@pytest.mark.parametrize("kind", KINDS)
async def test_every_client_authenticates_and_gets_its_users_permissions(launcher, kind):
    from kafka import KafkaProducer  # its import warns

    async with secured(launcher, kind) as cluster:
        settings = cluster.client_settings("sdk", "alice")
        async with connect(Producer, cluster.bootstrap, **settings) as producer:
            await producer.send("orders", b"sdk")
            await producer.send(cluster.create_topic("logs-1"), b"by its prefix")
            with pytest.raises(AuthorizationError):
                await producer.send(cluster.create_topic("salaries"), b"refused")
        async with AIOKafkaProducer(**cluster.client_settings("aiokafka", "alice")) as second:
            await second.send_and_wait("orders", b"aiokafka")
        with closing(KafkaProducer(**cluster.client_settings("kafka-python", "alice"))) as third:
            third.send("orders", b"kafka-python").get(PATIENCE_S)
        fourth = confluent_kafka.Producer(cluster.client_settings("confluent-kafka", "alice"))
        fourth.produce("orders", b"librdkafka")
        assert fourth.flush(PATIENCE_S) == 0
        del fourth
        cluster.assert_values("orders", ["sdk", "aiokafka", "kafka-python", "librdkafka"])
        if sys.platform != "win32":  # There, the user's temporary directory is private.
            assert modes(Path(cluster.keys.directory)) == {0o700, 0o600}


@pytest.mark.parametrize("kind", ["plain", "scram"])
def test_changed_password_applies_until_the_fault_ends(launcher, kind):
    with secured(launcher, kind, tls=False) as cluster:
        first = cluster.faults.change_password("alice", "first")
        cluster.faults.change_password("alice", "second")
        first.end()
        cluster.faults.restart(1)
        with pytest.raises(AuthenticationError):
            send(cluster)
        wait_until(lambda: "authentication failed" in texts(cluster, "connection"))
        send(cluster, password="second")
        cluster.reset()
        send(cluster)


@pytest.mark.parametrize(("rights", "is_created"), [("write", False), ("write,create", True)])
async def test_spared_producer_recreates_a_topic_only_with_create_permission(
    launcher, rights, is_created
):
    security = {"kind": "plain", "tls": False, "rights": {"alice": f"{rights} topic t"}}
    async with Cluster(launcher=launcher, security=security) as cluster:
        host, port = cluster.bootstrap.split(":")
        with closing(await open_channel(host, int(port), client_id="t", timeout_s=30)) as channel:
            await log_in(channel, "PLAIN", plain("alice", "alice-secret"), 30)
            request = producing(await cluster.aio.create_topic("t"))
            await channel.call(request, ProduceResponse, 30, at_most=12)
            assert await cluster.aio.reset(spare_producers=True) == ["t"]
            await channel.call(request, ProduceResponse, 30, at_most=12)
        assert ("t" in await cluster.aio.topics()) == is_created


async def test_snapshot_includes_delegation_tokens(launcher):
    async def ask(request, response):
        host, port = cluster.bootstrap.split(":")
        with closing(await open_channel(host, int(port), client_id="t", timeout_s=30)) as channel:
            await log_in(channel, "PLAIN", plain("admin", "admin-secret"), 30)
            return await channel.call(request, response, 30)

    async def token_ids():
        request = DescribeDelegationTokenRequest(owners=None)
        answer = await ask(request, DescribeDelegationTokenResponse)
        return [each.token_id for each in answer.tokens]

    config, security = {"delegation.token.secret.key": "k"}, {"kind": "plain", "tls": False}
    async with Cluster(launcher=launcher, config=config, security=security) as cluster:
        token = await ask(CreateDelegationTokenRequest(), CreateDelegationTokenResponse)
        snapshot = await cluster.aio.snapshot()
        await cluster.aio.reset()
        assert await token_ids() == []
        await cluster.aio.restore(snapshot)
        assert await token_ids() == [token.token_id]


def test_a_cluster_without_acls_does_not_warn_of_its_own_settings(launcher):
    with Cluster(launcher=launcher, security={"kind": "plain", "tls": False}) as cluster:
        assert "no effect" not in texts(cluster, "log")


def test_admin_is_a_super_user_if_the_config_adds_an_authorizer(launcher):
    config = {"authorizer.class.name": STANDARD_AUTHORIZER}
    security = {"kind": "plain", "tls": False, "users": USERS}
    with Cluster(launcher=launcher, config=config, topics="orders", security=security) as cluster:
        send(cluster, user="admin")
        with pytest.raises(AuthorizationError):
            send(cluster)


def test_revoke_and_other_faults_on_a_secured_three_node_cluster(launcher):
    with secured(launcher, "mtls", 3) as cluster:
        with cluster.faults.revoke("alice", "write topic orders"):
            with pytest.raises(AuthorizationError):
                send(cluster)
            send(cluster, user="admin")
        with (
            cluster.faults.error(
                "Produce", "NOT_ENOUGH_REPLICAS", client="alice", count=1
            ) as fault,
            cluster.faults.kill(cluster.leader("orders")),
        ):
            assert (send(cluster).offset, fault.hits) == (1, 1)
        cluster.faults.revoke("alice")
        with connect(Admin, cluster.bootstrap, **cluster.client_settings("sdk")):
            assert cluster.reset() == ["minikafka-admin"]
        assert send(cluster).offset == 0
        with cluster.faults.expire_certificate("alice"), pytest.raises(AuthenticationError):
            send(cluster)
        wait_until(lambda: "expired" in texts(cluster, "connection"))
        send(cluster)


def test_the_brokers_certificate_expires(launcher):
    with Cluster(launcher=launcher, security="tls") as cluster:
        cluster.faults.expire_certificate()
        with pytest.raises(AuthenticationError, match="expired"):
            send(cluster, user="admin")
        cluster.faults.end_all()
        send(cluster, user="admin")
        with pytest.raises(ValueError, match="no passwords"):
            cluster.faults.change_password("admin")


def test_tokens_expire_with_the_fault_but_not_with_advance(launcher):
    with secured(launcher, "oauthbearer", tls=False) as cluster:
        with cluster.faults.expire_tokens(), pytest.raises(AuthenticationError):
            send(cluster)
        wait_until(lambda: "has expired" in texts(cluster, "connection"))
        cluster.advance("1d")
        send(cluster)


@pytest.mark.parametrize(
    ("security", "message"),
    [
        ("kerberos", "one of tls, mtls"),
        ({"kind": "plain", "user": "a"}, "unknown key 'user'"),
        ({"kind": "mtls", "tls": False}, "cannot have tls=False"),
        ({"kind": "tls", "rights": {}}, "does not authenticate users"),
        ({"kind": "plain", "users": ["../a"]}, "a user name must"),
        ({"kind": "plain", "users": ["ANONYMOUS"]}, "ANONYMOUS is reserved"),
        ({"kind": "plain", "rights": {"a": ["read orders"]}}, "a permission must look like"),
        ({"kind": "plain", "rights": {"a": ["eat topic t"]}}, "'eat' in a permission"),
    ],
)
def test_invalid_options_raise_helpful_errors(security, message):
    with pytest.raises(ValueError, match=message):
        Cluster(security=security)


def test_the_flag_and_the_marker_secure_the_fixtures(tmp_path):
    project = Project(tmp_path)
    command = project.pytest("--minikafka-security=scram", project.write("test_it.py", MARKED))
    assert "2 passed" in project.run(*command, "test_secured.py")


def test_up_command_writes_client_properties_for_each_user(tmp_path):
    project = Project(tmp_path)
    words = ("up", "--brokers=1", "--port=0", "--security=plain", "--user=bob=ü\\")
    with project.start(project.python, "-m", "minikafka", *words, "--right=bob:all cluster") as up:
        try:
            ready = json.loads(up.stdout.readline())
            settings = Path(ready["properties"]["bob"]).read_text()
        finally:
            up.terminate()
    assert f"bootstrap.servers={ready['bootstrap']}\nsecurity.protocol=SASL_SSL\n" in settings
    assert r'username="bob" password="\u00fc\\\\";' in settings
