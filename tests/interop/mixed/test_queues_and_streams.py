"""Tests share and streams groups whose leaders and coordinators run either software.

Each topic has a replica on every node, so electing another leader moves a role. The node that takes
over knows only what the other software has written.
"""

import asyncio
from collections.abc import Callable, Iterator
from itertools import product
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from harness.brokers.broker import Software, target
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.protocol.share_worker import ACCEPT, REJECT, RELEASE, Queue, Worker
from harness.sdk.sdk_topics import ask_admin
from harness.third_party import contents, queue_workers, word_count
from harness.third_party.queue_workers import QueueWorker
from harness.third_party.word_count import WordCount
from harness.waiting import eventually

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from minikafka_client import NewTopic, TopicPartition

GROUPS, STATES = "__consumer_offsets", "__share_group_state"
ASIDE = "aside"
KINDS = (Software.APACHE, target(), target())
NODES = {"kafka": 0, "ours": 1}
OTHER = {"kafka": "ours", "ours": "kafka"}
SETTINGS = {
    **queue_workers.QUICK_GROUPS,
    **word_count.QUICK_GROUPS,
    # With this setting, loading a state reads both a snapshot and later updates.
    "share.coordinator.snapshot.update.records.per.snapshot": "3",
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningCluster]:
    with RunningCluster(
        tmp_path_factory.mktemp("mixed"), settings=SETTINGS, software=KINDS
    ) as running:
        running.create_topic(GROUPS, configs={"cleanup.policy": "compact"})
        running.create_topic(STATES, configs={"retention.ms": "-1"})
        running.create_topic(ASIDE)
        yield running


@pytest.fixture
def name() -> str:
    """A unique name for a topic and its group."""
    return uuid4().hex


def hand_over(cluster: RunningCluster, topic: str, node: Node) -> None:
    """Make `node` the leader of the topic, and wait until all nodes know that."""
    replicas = [each.node_id for each in (node, *cluster.others(node))]
    moved = ReassignableTopic(name=topic, partitions=[ReassignablePartition(replicas=replicas)])
    request = AlterPartitionReassignmentsRequest(timeout_ms=10_000, topics=[moved])
    cluster.until(
        "a new order of replicas", lambda: cluster.ask(request, 0).error_code == ErrorCode.NONE
    )

    def leads() -> bool:
        cluster.elect_preferred(topic, 1)
        seen = (cluster.metadata(topic, among=[each]).topics[0] for each in cluster.nodes)
        return all([p.leader_id for p in each.partitions] == [node.node_id] for each in seen)

    cluster.until(f"node {node.node_id} to lead {topic}", leads)


def move_leaders(cluster: RunningCluster, kinds: dict[str, str]) -> None:
    """Move each topic's leadership to a node that runs the given software."""
    for topic, kind in kinds.items():
        hand_over(cluster, topic, cluster[NODES[kind]])
    # A new Apache Kafka coordinator may show old state, or not respond, until its next write. This
    # request makes both coordinators write.
    offsets = {TopicPartition(ASIDE, 0): 0}
    ask_admin(cluster.bootstrap, lambda admin: admin.alter_share_group_offsets(ASIDE, offsets))


def work(cluster: RunningCluster, worker: QueueWorker, name: str, numbers: range) -> list[str]:
    jobs = [f"job-{number}" for number in numbers]
    written = [contents.Written(None, job.encode()) for job in jobs]
    contents.produce(cluster.bootstrap, name, written)
    worker.wait_until(lambda: worker.answered.keys() >= set(jobs))
    return jobs


@pytest.mark.parametrize(("leader", "groups", "states"), list(product(NODES, repeat=3)))
def test_share_group_is_consumed_and_deleted(
    cluster: RunningCluster, name: str, leader: str, groups: str, states: str
) -> None:
    cluster.create_topic(name)
    move_leaders(cluster, {name: leader, GROUPS: groups, STATES: states})
    queue_workers.begin_at_earliest(cluster.bootstrap, name)
    with QueueWorker("confluent-kafka", cluster.bootstrap, name, name) as worker:
        jobs = work(cluster, worker, name, range(30))
        worker.finish()
    queue_workers.assert_exact_deliveries([worker], jobs)
    assert queue_workers.backlog(cluster.bootstrap, name) == 0
    ask_admin(cluster.bootstrap, lambda admin: admin.delete_share_group_offsets(name, [name]))
    assert queue_workers.backlog(cluster.bootstrap, name) is None
    ask_admin(cluster.bootstrap, lambda admin: admin.delete_group(name))


async def take(worker: Worker, count: int) -> dict[int, int]:
    """Acquire all available records, at least `count`, and return each offset's delivery count."""
    counts: dict[int, int] = {}

    async def fetch() -> int:
        for first, last, delivery_count in await worker.fetch():
            counts.update(dict.fromkeys(range(first, last + 1), delivery_count))
        return len(counts)

    await eventually(fetch, lambda taken: taken >= count)
    await fetch()
    return counts


@pytest.mark.parametrize(("leader", "states"), list(product(NODES, repeat=2)))
def test_other_software_resumes_with_the_same_ranges_and_delivery_counts(
    cluster: RunningCluster, name: str, leader: str, states: str
) -> None:
    async def run() -> None:
        async with Queue(cluster.bootstrap, name) as queue:
            await queue.create(NewTopic(name, 1, 3), delivery_count_limit=10)
            cluster.wait_in_sync(name)
            await asyncio.to_thread(move_leaders, cluster, {name: leader, STATES: states})
            await queue.put(10, 10)
            worker = await queue.worker()
            assert await take(worker, 20) == dict.fromkeys(range(20), 1)
            assert not await worker.acknowledge((0, 1, ACCEPT), (2, 3, RELEASE), (4, 9, ACCEPT))
            assert not await worker.acknowledge((10, 11, REJECT), (12, 13, RELEASE))
            assert await take(worker, 4) == {2: 2, 3: 2, 12: 2, 13: 2}
            assert not await worker.acknowledge((2, 3, RELEASE), (12, 12, ACCEPT))
            assert not await worker.acknowledge((13, 13, RELEASE), (14, 17, ACCEPT))
            # No record stays acquired, or its count would depend on when its lock expires.
            assert not await worker.acknowledge((18, 19, RELEASE))

            await asyncio.to_thread(
                move_leaders, cluster, {STATES: OTHER[states], name: OTHER[leader]}
            )
            assert await queue.finished() == 15
            worker = await queue.worker()
            assert await take(worker, 5) == {2: 3, 3: 3, 13: 3, 18: 2, 19: 2}
            for said in ((2, 2, ACCEPT), (3, 3, RELEASE), (13, 13, REJECT), (18, 19, RELEASE)):
                assert not await worker.acknowledge(said)

            await asyncio.to_thread(move_leaders, cluster, {STATES: states, name: leader})
            assert await queue.finished() == 17
            assert await take(await queue.worker(), 3) == {3: 4, 18: 3, 19: 3}

    asyncio.run(run())


def take_over(cluster: RunningCluster, kind: str, describe: Callable[[], Any]) -> None:
    """Move the coordinator of a stable group, and check that the members keep their assignments.

    The two implementations hash topic metadata differently, so the move starts a new group epoch.
    """

    def in_epoch(epoch: int) -> object:
        group = describe()
        epochs = {group.group_epoch, *(each.member_epoch for each in group.members)}
        return epochs == {epoch} and group

    def without_epochs(group: Any) -> object:
        members = sorted(each._replace(member_epoch=0) for each in group.members)
        return group._replace(group_epoch=0, assignment_epoch=0, members=members)

    before = cluster.until("one epoch", lambda: in_epoch(describe().group_epoch))
    move_leaders(cluster, {GROUPS: kind})
    after = cluster.until("the next epoch", lambda: in_epoch(before.group_epoch + 1))
    assert without_epochs(after) == without_epochs(before)


def delete_across(cluster: RunningCluster, name: str, kind: str) -> None:
    """Delete an empty group on the software `kind`, and check that the other one sees that."""

    def states() -> list[str]:
        listed = ask_admin(cluster.bootstrap, lambda admin: admin.list_groups())
        return [each.state for each in listed if each.group_id == name]

    move_leaders(cluster, {GROUPS: kind})
    cluster.until("an empty group", lambda: states() == ["Empty"])
    ask_admin(cluster.bootstrap, lambda admin: admin.delete_group(name))
    move_leaders(cluster, {GROUPS: OTHER[kind]})
    cluster.until("no group", lambda: states() == [])


@pytest.mark.parametrize("first", NODES)
def test_other_software_takes_over_a_share_group(
    cluster: RunningCluster, name: str, first: str
) -> None:
    def describe() -> Any:
        return ask_admin(cluster.bootstrap, lambda admin: admin.describe_share_group(name))

    cluster.create_topic(name)
    move_leaders(cluster, {GROUPS: first})
    queue_workers.begin_at_earliest(cluster.bootstrap, name)
    with QueueWorker("java", cluster.bootstrap, name, name) as worker:
        jobs = work(cluster, worker, name, range(20))
        take_over(cluster, OTHER[first], describe)
        # The new coordinator knows which partitions have state, and has not reinitialized them.
        assert queue_workers.backlog(cluster.bootstrap, name) == 0
        jobs += work(cluster, worker, name, range(20, 40))
        worker.finish()
    queue_workers.assert_exact_deliveries([worker], jobs)
    delete_across(cluster, name, first)


@pytest.mark.parametrize("first", NODES)
def test_other_software_takes_over_a_streams_group(
    cluster: RunningCluster, name: str, first: str, tmp_path: Path
) -> None:
    def describe() -> Any:
        group = ask_admin(cluster.bootstrap, lambda admin: admin.describe_streams_group(name))
        return group._replace(subtopologies=sorted(group.subtopologies))

    cluster.create_topic(name, 2)
    cluster.create_topic(f"{name}-output")
    move_leaders(cluster, {GROUPS: first})
    with WordCount(cluster.bootstrap, name, tmp_path) as application:
        application.count(["to be or", "not to be"], partition=0)
        application.wait_for_even_shares()
        take_over(cluster, OTHER[first], describe)
        application.count(["to do", "or not"], partition=1)
        application.finish()
    delete_across(cluster, name, first)
