"""Enables eligible leader replicas as the upgrade and migration guides say.

The controller is separate, so its `min.insync.replicas` differs from the brokers'.
"""

import pytest
from harness.brokers.broker import Software
from harness.brokers.cluster_client import CLUSTER_TIMEOUT_S
from harness.brokers.separate_controller import ELR, assert_elr_enabled, has_elr, separated_cluster
from harness.documents import shell_blocks
from harness.guides import Reader, blocks
from harness.project_files import ROOT
from harness.third_party import apache
from harness.third_party.contents import Written, produce, read
from harness.waiting import wait_until

from minikafka.protocol.messages.describe_topic_partitions import (
    DescribeTopicPartitionsRequest,
    TopicRequest,
)
from minikafka_client import Admin, ResourceType

PAGE, STEPS = "operating/upgrading.md", "Enabling eligible leader replicas"
MIN_ISR = "min.insync.replicas"
ORDERS = [Written(None, b"order")]


def raise_levels(reader):
    _, raising = shell_blocks(PAGE, "Upgrade")
    reader.run(raising)


async def assert_last_complete_follower_is_eligible(cluster):
    """Stop two brokers. The second becomes eligible only if the controller's minimum is 2 too."""
    await assert_elr_enabled(cluster, min_isr=2)
    first, second, last = cluster.nodes
    for node in (first, second):
        assert node.stop(CLUSTER_TIMEOUT_S) == 0
    cluster.wait_in_sync("orders", count=1)
    with last.peer(60) as peer:
        request = DescribeTopicPartitionsRequest(topics=[TopicRequest(name="orders")])
        (partition,) = peer.call(request, 0).topics[0].partitions
    assert partition.eligible_leader_replicas == [second.node_id]


@pytest.mark.parametrize("release_version", ["3.9", "4.0"])
async def test_an_upgraded_cluster_keeps_its_minimum(release_version, tmp_path):
    with (
        separated_cluster(tmp_path, release_version) as cluster,
        Reader(tmp_path, cluster.bootstrap) as reader,
    ):
        raise_levels(reader)
        assert ELR in "".join(reader.run("minikafka doctor --timeout 30"))
        reader.follow(PAGE, STEPS)
        await assert_last_complete_follower_is_eligible(cluster)


async def test_a_cluster_from_kafka_keeps_its_minimum(tmp_path):
    migrating = (ROOT / "docs/operating/migrating.md").read_text()
    assert "(upgrading.md#enabling-eligible-leader-replicas)" in migrating
    apache.install()
    with (
        separated_cluster(tmp_path, "4.0", Software.APACHE) as cluster,
        Reader(tmp_path, cluster.bootstrap) as reader,
    ):
        produce(cluster.bootstrap, "orders", ORDERS)
        for node in (*cluster.nodes, cluster.controller_node):
            node.stop(CLUSTER_TIMEOUT_S)
            node.software = Software.MINIKAFKA
            node.spawn()
            cluster.wait_unfenced()
            cluster.wait_in_sync("orders")
        reader.run("until minikafka cluster health; do sleep 1; done")
        raise_levels(reader)
        assert not any(map(has_elr, cluster.nodes))
        reader.follow(PAGE, STEPS)
        assert len(read(cluster.bootstrap, "orders")) == len(ORDERS)
        await assert_last_complete_follower_is_eligible(cluster)


async def test_a_stored_value_and_a_topics_value_are_kept(tmp_path):
    looking, _, enabling = (
        each.text.splitlines()[0].removeprefix("$ ") for each in blocks(PAGE, STEPS)
    )
    with (
        separated_cluster(tmp_path, "4.0") as cluster,
        Reader(tmp_path, cluster.bootstrap) as reader,
    ):
        async with Admin(cluster.bootstrap) as admin:
            await admin.alter_configs(ResourceType.TOPIC, "orders", {MIN_ISR: "2"})
            await admin.alter_configs(ResourceType.BROKER, "1", {MIN_ISR: "1"})
            await admin.alter_configs(ResourceType.BROKER, "", {MIN_ISR: "3"})
            _, row = wait_until(lambda: reader.run(looking))
            assert row.split()[:2] == [MIN_ISR, "3"]
            reader.run(enabling)
            await assert_elr_enabled(cluster, min_isr=3)
            assert (await admin.describe_configs(ResourceType.TOPIC, "orders"))[
                MIN_ISR
            ].value == "2"
        for change in (f"--delete {MIN_ISR}", f"1 --set {MIN_ISR}=2"):
            refusal = reader.run(f"minikafka configs alter broker {change}", status=1)
            assert "while ELR is enabled" in "".join(refusal)


async def test_the_second_step_alone_stores_the_controllers_minimum(tmp_path):
    with (
        separated_cluster(tmp_path, "4.0") as cluster,
        Reader(tmp_path, cluster.bootstrap) as reader,
    ):
        reader.follow(PAGE, STEPS, skip=("minikafka configs",))
        await assert_elr_enabled(cluster, min_isr=1)
