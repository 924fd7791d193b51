"""Clusters that have several client listeners with different security."""

import pytest

from minikafka.testing import Cluster, ClusterError, connect
from minikafka.testing.pytest_run.options import parse_run_options, with_free_ports
from minikafka_client import Admin, AuthenticationError, AuthorizationError, Producer

LISTENERS = {
    "open": "plaintext",
    "TLS": "tls",
    "PLAIN_TEXT": {"kind": "plain", "tls": False, "users": {"shop": "secret"}},
    "SCRAM-1": {"kind": "scram", "rights": {"shop": "write topic orders"}},
    "TOKENS": "oauthbearer",
}
AUTHENTICATED = ("SSL", "PLAIN_TEXT", "SCRAM-1", "TOKENS")


@pytest.fixture(scope="module")
def cluster(launcher):
    config = {"connection.failed.authentication.delay.ms": 0}
    with Cluster(
        2, launcher=launcher, config=config, security="mtls", listeners=LISTENERS
    ) as started:
        yield started


def send(cluster, listener, topic, **login):
    settings = cluster.client_settings("sdk", "shop", listener=listener, **login)
    with connect(Producer, cluster.bootstraps[listener], **settings) as producer:
        producer.send(topic, listener.encode())


def test_every_listener_serves_the_same_topics_with_the_same_acls(cluster):
    cluster.create_topic("orders", 1)
    cluster.create_topic("other")
    for listener in cluster.bootstraps:
        send(cluster, listener, "orders")
    cluster.assert_values("orders", ["SSL", *map(str.upper, LISTENERS)])
    for listener in AUTHENTICATED:
        with pytest.raises(AuthorizationError):
            send(cluster, listener, "other")


def test_each_listener_advertises_its_own_addresses(cluster):
    assert cluster.bootstraps["SSL"] == cluster.bootstrap
    with connect(Admin, cluster.bootstraps["OPEN"]) as admin:
        advertised = {f"{each.host}:{each.port}" for each in admin.describe_cluster().nodes}
    assert advertised == set(cluster.bootstraps["OPEN"].split(","))
    java = cluster.client_settings("java", listener="plain_text")
    assert java["bootstrap.servers"] == cluster.bootstraps["PLAIN_TEXT"]


def test_faults_apply_on_every_listener(cluster):
    cluster.reset()
    cluster.create_topic("orders")
    with cluster.faults.change_password("shop", "new"):
        for listener in ("PLAIN_TEXT", "SCRAM-1"):
            with pytest.raises(AuthenticationError):
                send(cluster, listener, "orders")
            send(cluster, listener, "orders", password="new")
    for listener in ("OPEN", "TLS"):
        with cluster.faults.error("Produce", "NOT_ENOUGH_REPLICAS", count=1) as fault:
            send(cluster, listener, "orders")
        assert fault.hits == 1


@pytest.mark.parametrize(
    ("listeners", "expected"),
    [
        ({"internal": "tls"}, "needs another name"),
        ({"PLAINTEXT": "tls"}, "needs another name"),
        ({"a,b": "tls"}, "letters, digits"),
        ({"A": "kerberos"}, "listener A must be one of plaintext, tls"),
        ({"A": {"kind": "plaintext", "tls": True}}, "cannot have tls=True"),
        ({"A": {"kind": "plaintext", "users": ["a"]}}, "does not authenticate"),
        ({"A": {"kind": "tls", "port": "1"}}, "the port of listener A"),
        ({n: {"kind": "plain", "users": {"a": n}} for n in "AB"}, "the same password"),
        (["A"], "must be a mapping from listener names"),
    ],
)
def test_invalid_listeners_are_rejected(listeners, expected):
    with pytest.raises(ValueError, match=expected):
        Cluster(listeners=listeners)


def test_unknown_listener_and_port_in_use_are_reported(cluster):
    with pytest.raises(ValueError, match="there is no listener 'A'"):
        cluster.client_settings("sdk", listener="A")
    port = int(cluster.bootstraps["OPEN"].rpartition(":")[2])
    with pytest.raises(ClusterError, match=f"cannot listen on 127.0.0.1:{port}"):
        Cluster(listeners={"A": {"kind": "plaintext", "port": port}}).start()


def test_pytest_option_adds_listeners_whose_ports_other_clusters_do_not_share():
    run = parse_run_options({"listeners": ["HOST:plain:9094 tls=false", "B:tls"]})
    assert run.needs_no_fixture
    found = [(each.protocol, each.port) for each in Cluster(**run.cluster).options.listeners]
    assert found == [("PLAINTEXT", 0), ("SASL_PLAINTEXT", 9094), ("SSL", 0)]
    assert not Cluster(**with_free_ports(run.cluster)).options.has_fixed_port
