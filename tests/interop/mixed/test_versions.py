"""Formatting and first feature levels with Apache Kafka's tool and voters.

See docs/design/quorum.md#initial-feature-levels.
"""

from pathlib import Path

from harness.brokers.broker import Software, wait_for_output
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_client import CLUSTER_TIMEOUT_S
from harness.third_party import apache
from harness.waiting import eventually

from minikafka_client import Admin

APACHE, OURS = Software.APACHE, Software.MINIKAFKA
LEVEL = {"4.3": 30, "4.4": 33}[apache.VERSION.rpartition(".")[0]]
"""The highest metadata.version of the Apache Kafka under test."""


async def wait_for_level(cluster: RunningCluster) -> None:
    async with Admin(cluster.bootstrap) as admin:
        await eventually(
            admin.describe_features,
            lambda features: features["metadata.version"].finalized == LEVEL,
        )


async def test_first_user_and_levels_of_kafkas_tool_are_kept(tmp_path: Path) -> None:
    cluster = RunningCluster(tmp_path, software=[APACHE])
    (node,) = cluster.nodes
    user = "SCRAM-SHA-256=[name=alice,password=secret]"
    node.format_for(cluster.cluster_id, None, "--add-scram", user)
    node.software = OURS
    try:
        cluster.start()
        await wait_for_level(cluster)
        assert "creating new entry for alice" in wait_for_output(node, "Kafka Server started")
    finally:
        cluster.kill()


async def test_voters_that_format_themselves_admit_a_later_kafka_voter(tmp_path: Path) -> None:
    """The cluster gets the levels of that voter, and Kafka can also take over a directory."""
    cluster = RunningCluster(tmp_path, software=[OURS, OURS, APACHE], first_id=1)
    first, second, last = cluster.nodes
    try:
        first.spawn()
        second.start(CLUSTER_TIMEOUT_S)
        async with Admin(second.bootstrap) as admin:
            last.format_for((await admin.describe_cluster()).cluster_id, None)
        cluster.start()
        await wait_for_level(cluster)
        first.stop(CLUSTER_TIMEOUT_S)
        first.software = APACHE
        cluster.start()
    finally:
        cluster.kill()
