"""Tries the rows about replicas on 0.14.0 and on this version, and follows their advice."""

import json
import re
import shutil
import time
from functools import partial
from itertools import count
from pathlib import Path

import pytest
from harness.brokers.broker import PROJECT, Software, listener_settings
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_client import wait_for_leaders_to_serve, wait_for_preferred_leaders
from harness.protocol.peer import Topic, batch_of
from harness.third_party import apache
from harness.third_party.client_process import ClientProcess
from harness.waiting import TIMEOUT_S, wait_until
from operating.changed_defaults.conditions import setting, slow_disk, three_nodes, values
from operating.changed_defaults.rows import tries

from minikafka.protocol.errors import ErrorCode
from minikafka_client import NewTopic, ResourceType, TopicPartition
from minikafka_client.blocking import Admin

MINIMUM = "min.insync.replicas"
SESSION_S = 9
on_both = pytest.mark.parametrize("is_new", [False, True], ids=["old", "new"])


@pytest.fixture
def release(is_new: bool, old, new):
    return new if is_new else old


def write(node, topic: str, value: bytes = b"order", acks: int = 1) -> int:
    with node.peer(TIMEOUT_S) as peer:
        return Topic(peer, topic).produce(batch_of(value), acks=acks, timeout_ms=30_000).error_code


def reorder(cluster: RunningCluster, topic: str, replicas: list[int]) -> None:
    """Change a partition's preferred leader without electing it."""
    with Admin(cluster.bootstrap) as admin:
        admin.alter_partition_reassignments({TopicPartition(topic, 0): replicas})
    wait_until(lambda: list(cluster.partition(topic).replica_nodes) == replicas)


def elect(cluster: RunningCluster, topic: str) -> None:
    cluster.elect_preferred(topic, 1)
    wait_for_preferred_leaders(cluster, topic)


@tries("A producer with `acks=1`")
@on_both
def test_acks_1_waits_for_followers(row, is_new: bool, release, tmp_path: Path) -> None:
    def is_committed_when_acknowledged() -> bool:
        with cluster[0].peer(TIMEOUT_S) as peer:
            topic = Topic(peer, "orders")
            offset = topic.produce(batch_of(b"order"), acks=1).base_offset
            is_committed = topic.fetch(0).high_watermark > offset
            wait_until(lambda: topic.fetch(0).high_watermark > offset)
        return is_committed

    def usually_waits() -> bool:
        """Ask for a majority, because a stalled machine can change the outcome of any write."""
        return sum(is_committed_when_acknowledged() for _ in range(9)) > 4

    cluster = three_nodes(tmp_path)
    slow_disk(cluster[2], 0.2)
    release.serve_cluster(cluster)
    cluster.create_topic("orders", assignment=[[0, 1, 2]])
    assert usually_waits() == is_new
    weaker = {row.advises("flush.messages"): "2"}
    cluster.create_topic("weaker", assignment=[[0, 1, 2]], configs=weaker)

    for node in cluster.others(cluster[0]):
        node.kill()
    end = time.monotonic() + SESSION_S
    _, code = wait_until(
        lambda: (time.monotonic() > end, write(cluster[0], "orders")), any, interval_s=0.5
    )
    assert code == (ErrorCode.NOT_LEADER_OR_FOLLOWER if is_new else ErrorCode.NONE)
    assert write(cluster[0], "weaker") == ErrorCode.NONE


@tries("A producer with `acks=1`")
def test_acks_1_during_a_change_of_leader(row, old, new, tmp_path: Path) -> None:
    def copies(acks: int = 1, **producer: int) -> int:
        """Move the leadership while one follower lacks a record, and retry as a producer does."""
        name, successor = f"orders-{next(numbers)}", cluster.controller()
        leader, slow = cluster.others(successor)
        cluster.create_topic(name, assignment=[[leader.node_id, successor.node_id, slow.node_id]])
        reorder(cluster, name, [successor.node_id, leader.node_id, slow.node_id])
        batch = batch_of(b"order", **producer)
        slow.pause()
        with leader.peer(TIMEOUT_S) as peer:
            peer.send(Topic(peer, name).produce_request({0: batch}, acks=acks), 12)
            (segment,) = successor.log_dir.glob(f"{name}-0/*.log")
            wait_until(lambda: b"order" in segment.read_bytes())
            elect(cluster, name)
            slow.resume()
            code = peer.receive().responses[0].partition_responses[0].error_code
        wait_for_leaders_to_serve(cluster, name)
        with successor.peer(TIMEOUT_S) as peer:
            if code:
                assert Topic(peer, name).produce(batch, acks=acks).error_code == ErrorCode.NONE
        assert write(successor, name, b"end", acks=-1) == ErrorCode.NONE
        return values(cluster.bootstrap, name).count(b"order")

    cluster, numbers = three_nodes(tmp_path), count()
    old.serve_cluster(cluster)
    assert copies() == 1
    new.serve_cluster(cluster)
    wait_until(lambda: copies() == 2)  # The election must come within the leader's second.
    assert copies(acks=-1, producer_id=7, producer_epoch=0, base_sequence=0) == 1


@tries("A program that deletes records")
@on_both
def test_deleting_without_an_eligible_replica(row, is_new: bool, release, tmp_path: Path) -> None:
    release.serve_cluster(cluster := three_nodes(tmp_path))
    cluster.create_topic("orders", assignment=[[0, 1]])
    assert write(cluster[0], "orders", acks=-1) == ErrorCode.NONE
    assert cluster[1].stop() == 0
    cluster.wait_in_sync("orders", count=1)
    deletion = "minikafka topics delete-records orders --yes"
    assert ("BROKER_NOT_AVAILABLE" in release.run(deletion, status=int(is_new))) == is_new
    assert values(cluster.bootstrap, "orders") == []
    cluster.start()
    cluster.wait_in_sync("orders", count=2)
    release.run(deletion)
    assert cluster[0].stop() == 0
    assert values(cluster.bootstrap, "orders") == []


@tries("A partition whose last leader")
@on_both
def test_restored_last_leader(row, is_new: bool, release, tmp_path: Path) -> None:
    release.serve_cluster(cluster := three_nodes(tmp_path))
    leader, *followers = cluster.nodes
    cluster.create_topic("orders", assignment=[[0, 1, 2]])
    assert write(leader, "orders", b"saved", acks=-1) == ErrorCode.NONE
    assert leader.stop() == 0
    backup = shutil.copytree(leader.log_dir, tmp_path / "backup")
    cluster.start()
    cluster.wait_in_sync("orders")
    elect(cluster, "orders")
    wait_for_leaders_to_serve(cluster, "orders")
    assert write(leader, "orders", b"later", acks=-1) == ErrorCode.NONE

    cluster.kill()
    shutil.rmtree(leader.log_dir)
    backup.rename(leader.log_dir)
    for node in followers:
        node.spawn()
    cluster.wait_unfenced(among=followers)
    wait_until(lambda: cluster.partition("orders").leader_id < 0)
    cluster.start()
    if is_new:
        logs = "".join(node.output_file.read_text() for node in cluster.nodes)
        assert "no longer the last known leader of orders-0" in logs
        assert cluster.partition("orders").leader_id < 0
        election = f"{row.advises('minikafka partitions elect --unclean')} --yes"
        (best,) = re.findall(r"Make broker (\d) the first replica", release.run(election, status=1))
        reorder(cluster, "orders", sorted(cluster.node_ids, key=int(best).__ne__))
        release.run(election)
    cluster.wait_in_sync("orders")
    assert values(cluster.bootstrap, "orders") == ([b"saved", b"later"] if is_new else [b"saved"])


@tries("A cluster whose topics with three replicas")
def test_inherited_minimum(row, old, new, tmp_path: Path) -> None:
    def remedies(release, status: int) -> list[str]:
        release.run("until minikafka cluster health; do sleep 1; done")
        findings = json.loads(release.run("minikafka doctor --json --watch 0", status))["findings"]
        return [each["remedy"] for each in findings if each["code"] == "min-isr-inherited"]

    def minimums() -> list[str]:
        with Admin(cluster.bootstrap) as admin:
            describe = partial(admin.describe_configs, ResourceType.TOPIC)
            return [describe(name)[MINIMUM].value for name in ("three", "two")]

    def serve(release, settings: dict[str, str]) -> None:
        for node in cluster.nodes:
            node.configure(cluster.node_settings | settings)
        release.serve_cluster(cluster)

    cluster = three_nodes(tmp_path)
    del cluster.node_settings[MINIMUM]
    serve(old, {})
    old.run(f"minikafka configs alter broker --set {MINIMUM}=1")
    cluster.create_topic("three")
    cluster.create_topic("two", replicas=2)
    assert remedies(old, status=0) == []
    serve(new, {MINIMUM: "1"})
    assert remedies(new, status=0) == []
    serve(new, {})
    (remedy,) = remedies(new, status=1)
    assert minimums() == ["1", "1"]
    new.run("\n".join(re.findall("`(.*?)`", remedy)))
    wait_until(lambda: minimums() == ["2", "1"])
    assert remedies(new, status=0) == []


@tries("A cluster that has a broker which is gone")
@on_both
@pytest.mark.parametrize("has_racks", [False, True], ids=["no racks", "racks"])
def test_broker_that_is_gone(row, is_new: bool, has_racks: bool, release, tmp_path: Path) -> None:
    def brokers_of_a_new_topic(name: str, factor: int = 3) -> set[int]:
        with Admin(cluster.bootstrap) as admin:
            admin.create_topic(NewTopic(name, 12, factor))
            topic = admin.describe_topic(name)
        return {broker for each in topic.partitions.values() for broker in each.replicas}

    cluster = RunningCluster(tmp_path, 4, software=Software.MINIKAFKA)
    *voters, gone = cluster.nodes
    quorum = {"controller.quorum.voters": ",".join(each.as_voter for each in voters)}
    for node in cluster.nodes:
        roles = listener_settings(node, roles="broker") if node is gone else {}
        rack = {"broker.rack": f"host-{node.node_id}"} if has_racks else {}
        node.configure(cluster.node_settings | quorum | roles | rack)
    release.serve_cluster(cluster)
    assert gone.stop() == 0
    assert (gone.node_id in brokers_of_a_new_topic("before")) == has_racks
    assert gone.node_id in brokers_of_a_new_topic("wide", factor=4)
    retirement = f"minikafka cluster retire {gone.node_id} --allow-fewer-replicas --yes"
    assert "is unregistered" in release.run(retirement)
    assert brokers_of_a_new_topic("after") == {each.node_id for each in voters}


@tries("A Kafka Streams task")
@on_both
def test_streams_task_with_two_inputs(row, is_new: bool, release, tmp_path: Path) -> None:
    def start(name: str, settings: dict[str, str]) -> ClientProcess:
        own = {"client": name, "bootstrap.servers": cluster.bootstrap}
        return ClientProcess(command, own | settings | {"state.dir": str(tmp_path / name)})

    def backlog_after_ten_records() -> int:
        """Return how many records of the healthy input the task with the defaults lacks."""
        for _ in range(10):
            wanted = len(eager.events) + 1
            assert write(cluster[1], "healthy") == ErrorCode.NONE
            eager.wait_until(lambda: len(eager.events) == wanted)  # noqa: B023  # It runs at once.
        return len(eager.events) - len(ordered.events)

    source = PROJECT / "tests/interop/members/streams/Merge.java"
    command = apache.command(str(source), [], apache.TOOL_FLAGS, apache.streams_jars())
    release.serve_cluster(cluster := three_nodes(tmp_path))
    cluster.create_topic("t", assignment=[[0, 1, 2]], configs={MINIMUM: "3"})
    cluster.create_topic("healthy", assignment=[[1]])
    assert write(cluster[0], "t", acks=-1) == ErrorCode.NONE
    reorder(cluster, "t", [1, 0, 2])
    assert cluster[2].stop() == 0
    cluster.wait_in_sync("t", count=2)
    assert write(cluster[0], "t", b"uncommitted") == ErrorCode.NONE
    (segment,) = cluster[1].log_dir.glob("t-0/*.log")
    wait_until(lambda: b"uncommitted" in segment.read_bytes())
    with (
        start("ordered", {}) as ordered,
        start("eager", setting(row.advises("max.task.idle.ms=-1"))) as eager,
    ):
        for task in (ordered, eager):
            task.wait_until(lambda: task.events, 4 * TIMEOUT_S)  # noqa: B023  # It runs at once.
        backlog_after_ten_records()
        ordered.wait_until(lambda: len(ordered.events) == len(eager.events))
        elect(cluster, "t")
        wait_until(backlog_after_ten_records, (20).__le__)
        wanted = len(eager.events) + 1
        cluster.start()
        ordered.wait_until(lambda: len(ordered.events) == len(eager.events) == wanted)
