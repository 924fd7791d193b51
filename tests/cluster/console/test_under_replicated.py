"""Tests that all tools count the same partitions as under-replicated during a reassignment."""

import asyncio

import pytest
from harness.brokers.metrics import Samples
from harness.tools.commands import Commands
from harness.tools.console import ConsoleClient
from harness.waiting import wait_until

from minikafka.console import open_console
from minikafka.doctor import examine_cluster
from minikafka.operations import Survey, cluster_health
from minikafka.scripts.topic_descriptions import passed_filters
from minikafka.testing import Cluster, connect
from minikafka_client import Admin, NewTopic, TopicPartition

MOVING = TopicPartition("moving", 0)
METRIC = "kafka_topic_partition_under_replicated_partition"
CONFIG = {
    "minikafka.metrics.port": 0,
    "min.insync.replicas": 1,
    "offsets.topic.replication.factor": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
}


@pytest.fixture
def cluster():
    """A cluster in which a partition on brokers 1 and 2 is waiting for a replica on broker 4."""
    with Cluster(4, config=CONFIG) as cluster:
        with connect(Admin, cluster.bootstrap) as admin:
            admin.create_topic(NewTopic("moving", assignments={0: [1, 2]}))
            cluster.faults.stop(4)
            admin.alter_partition_reassignments({MOVING: [1, 2, 4]})
        yield cluster


def counts(cluster, console):
    """Return the number of under-replicated partitions according to each tool."""

    async def ask():
        async with Admin(cluster.bootstrap) as admin:
            report = await examine_cluster(admin, watch_s=0)
            state = (await admin.describe_topics(["moving"]))["moving"].partitions[0]
            move = (await admin.list_partition_reassignments())[MOVING]
        return {
            "replicas": len(state.replicas),
            "doctor": sum(each.code == "under-replicated" for each in report.findings),
            "script": int("under-replicated-partitions" in passed_filters(state, move, 1)),
        }

    health = Commands(cluster.bootstrap).json("cluster", "health", code=1)
    samples = Samples(cluster.metrics_addresses[node] for node in (1, 3))
    return asyncio.run(ask()) | {
        "metric": sum(samples.values(METRIC, topic="moving")),
        "command": len(health["underReplicated"]),
        "overview": console.get("cluster")["underReplicated"],
        "list": console.get("topics", filter="moving")["rows"][0]["underReplicated"],
    }


def test_added_replica_does_not_count_but_a_lost_one_does(cluster):
    with open_console(cluster) as running:
        console = ConsoleClient(running.url)
        view = console.until(
            lambda view: len(view["rows"][0]["replicas"]) == 3, "topic", name="moving"
        )
        assert view["rows"][0]["replicationFactor"] == 2
        assert console.get("topics", filter="moving")["rows"][0]["replicas"] == 2
        tools = ("doctor", "script", "command", "overview", "list", "metric")
        wait_until(lambda: counts(cluster, console) == dict.fromkeys(tools, 0) | {"replicas": 3})
        cluster.faults.stop(2)
        wait_until(lambda: counts(cluster, console) == dict.fromkeys(tools, 1) | {"replicas": 3})


async def test_reassignment_that_ends_during_the_health_check_does_not_count(cluster):
    class Interrupted(Survey):
        async def try_request(self, subject, call, of=None):
            if subject == "reassignments":
                await self.admin.alter_partition_reassignments({MOVING: None})
                assert await self.until(lambda: all_brokers_list(2))
            return await super().try_request(subject, call, of)

    async def all_brokers_list(count):
        seen = [await admin.describe_topics_at(node) for node in (1, 2, 3)]
        return all(len(each["moving"].partitions[0].replicas) == count for each in seen)

    async with Admin(cluster.bootstrap) as admin:
        assert await Survey(admin).until(lambda: all_brokers_list(3))
        health = await cluster_health(Interrupted(admin))
    assert (health.reassigning, health.under_replicated) == ([], [])
