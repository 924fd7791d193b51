"""Configuring a cluster through pytest's options and through the arguments of `Cluster`."""

import asyncio
import socket

import pytest
from confluent_kafka.admin import AdminClient
from testing.foreign_clients import PATIENCE_S

from minikafka.channel.connector import open_channel
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from minikafka.testing import Cluster
from minikafka.testing.pytest_run.options import parse_run_options


def advertised(cluster):
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    brokers = admin.list_topics(timeout=PATIENCE_S).brokers
    return {node: f"{each.host}:{each.port}" for node, each in brokers.items()}


def first_advertised(cluster):
    """Return the advertised addresses from one Metadata request, without connecting to them."""

    async def ask():
        host, _, port = cluster.bootstrap.rpartition(":")
        channel = await open_channel(host, int(port), client_id="test", timeout_s=PATIENCE_S)
        try:
            return await channel.call(MetadataRequest(topics=[]), MetadataResponse, PATIENCE_S)
        finally:
            channel.close()

    return {each.node_id: f"{each.host}:{each.port}" for each in asyncio.run(ask()).brokers}


def test_option_lines_are_parsed_and_later_lines_override():
    run = parse_run_options(
        {
            "brokers": ["2", "3"],
            "config": ["a = 1", "b=x=y", "a=2"],
            "broker_config": ["0:listener=a://b:1", "0: c=2"],
            "api_versions": ["Produce=7"],
            "topics": ["a b:2", "c:1:3 cleanup.policy=compact,delete"],
            "env": ["A B", 'C={"host": "{host}", "port": {port}}'],
        }
    )
    compacted = {"cleanup.policy": "compact,delete"}
    assert run.cluster == {
        "brokers": 3,
        "config": {"a": "2", "b": "x=y"},
        "broker_config": {0: {"listener": "a://b:1", "c": "2"}},
        "api_versions": {"Produce": 7},
        "topics": {
            "a": {},
            "b": {"partitions": 2},
            "c": {"partitions": 1, "replication_factor": 3, "config": compacted},
        },
    }
    both = "h:1,h:2"
    assert run.variables(both) == {"A": both, "B": both, "C": '{"host": "h", "port": 1}'}


@pytest.mark.parametrize(
    ("name", "line", "message"),
    [
        ("port", "-1", "not a number"),
        ("config", "num.partitions", "form KEY=VALUE"),
        ("broker_config", "broker.rack=a", "form NODE:KEY=VALUE"),
        ("topics", "orders:many", "form NAME"),
        ("topics", "retention.ms=1", "form NAME"),
        ("env", "A,B", "not a valid name"),
        ("env", "A={address}", "unknown placeholder {address}"),
        ("env", "A=${HOME}", "no shell expands"),
        ("env", "A=${bootstrap}", "write a placeholder without"),
    ],
)
def test_invalid_option_line_raises_a_helpful_error(name, line, message):
    with pytest.raises(ValueError, match=f"minikafka_{name}: .*{message}"):
        parse_run_options({name: [line]})


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"first_node_id": -1}, "from 0 to"),
        ({"first_node_id": 0, "config": {"node.id": 1}}, "ids 0 and 1"),
        ({"broker_config": {2: {}}}, r"node 2; the nodes are \[1\]"),
        ({"broker_config": {1: {"node.id": 2}}}, "cannot set node.id"),
        ({"advertised_host": "localhost:9092"}, "without a port"),
        ({"brokers": 2, "config": {"advertised.listeners": "PLAINTEXT://a:1"}}, "cannot share"),
        ({"config": {"advertised.listeners": "OUTSIDE://a:1"}}, "such as PLAINTEXT://"),
        ({"topics": {"t": {"partition": 2}}}, "a dict with the keys partitions"),
        ({"topics": {"t": {"replication_factor": 2}}}, "[Rr]eplication factor"),
    ],
)
def test_invalid_arguments_raise_helpful_errors(launcher, arguments, message):
    with pytest.raises(ValueError, match=message):
        Cluster(launcher=launcher, **arguments).start()


def test_first_node_id_racks_and_initial_topics_survive_a_reset(launcher):
    racks = {node: {"broker.rack": rack} for node, rack in enumerate("aab")}
    topics = {"t": {"partitions": 6, "replication_factor": 2}}
    arguments = {"first_node_id": 0, "advertised_host": "localhost", "broker_config": racks}
    with Cluster(3, topics=topics, launcher=launcher, **arguments) as cluster:
        assert list(cluster.addresses) == [0, 1, 2]
        assert cluster.bootstrap.count("localhost:") == 3
        assert advertised(cluster) == cluster.addresses
        cluster.create_topic("other")
        with cluster.faults.kill(0):
            assert cluster.controller() != 0
        cluster.reset()
        assert list(cluster.topics()) == ["t"]
        assert [2 in each.replicas for each in cluster.topics()["t"]] == [True] * 6


def test_node_id_and_advertised_listeners_can_be_set_in_config(launcher, one):
    config = {"node.id": 0, "advertised.listeners": f"PLAINTEXT://{one.bootstrap}"}
    with Cluster(config=config, launcher=launcher) as cluster:
        assert first_advertised(cluster) == {0: one.bootstrap}
        assert cluster.addresses[0] != one.bootstrap


def test_restarted_node_serves_when_its_fault_ends_whatever_the_first_node_id(launcher):
    with Cluster(3, first_node_id=100, launcher=launcher) as cluster, cluster.faults.kill(102):
        host, port = cluster.addresses[101].split(":")
        with cluster.faults.kill(101):
            pass
        socket.create_connection((host, int(port))).close()
