"""Tests `minikafka groups` and `minikafka consume` with share groups and streams groups."""

from pathlib import Path

import pytest
from harness.brokers.cluster import RunningCluster
from harness.tools.commands import Commands

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import streams_group_heartbeat as streams

SETTINGS = {
    "default.replication.factor": "1",
    "min.insync.replicas": "1",
    "offsets.topic.replication.factor": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "group.share.heartbeat.interval.ms": "500",
    "group.share.min.heartbeat.interval.ms": "500",
    "group.streams.initial.rebalance.delay.ms": "0",
}


@pytest.mark.slow
def test_share_and_streams_groups_can_be_managed(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, 1, SETTINGS) as cluster:
        cli = Commands(cluster.bootstrap)
        cli.run("topics", "create", "jobs", "-p", 1)
        cli.run("produce", "jobs", stdin=b"0\n1\n2\n3\n4\n")
        check_share_group(cli, cluster)
        check_streams_group(cli, cluster)
        assert {each["group"]: each["type"] for each in cli.json("groups", "list")} == {
            "workers": "share",
            "night-shift": "share",
        }
        assert cli.json("groups", "delete", "--regex", ".*") == ["night-shift", "workers"]
        assert cli.json("groups", "list", "--type", "share") == []


def check_share_group(cli: Commands, cluster: RunningCluster) -> None:
    work = ("consume", "jobs", "--share", "workers")
    assert cli.run(*work, "-o", "beginning", "-c", 2).out == "0\n1\n"
    cluster.until("the backlog", lambda: cli.json("groups", "lag")["totalLag"] == 3)
    (queue,) = cli.json("groups", "describe", "workers")
    assert (queue["protocolType"], queue["offsets"][0]["lag"]) == ("share", 3)
    assert cli.run(*work, "-e").out == "2\n3\n4\n"
    cli.run("groups", "reset-offsets", "workers", "--topic", "jobs", "--to-offset", 4, "--execute")
    assert cli.run("groups", "export-offsets", "workers").out == "jobs,0,4\n"
    cli.run(
        "groups",
        "reset-offsets",
        "night-shift",
        "--type",
        "share",
        "--to-group",
        "workers",
        "--execute",
    )
    assert cli.run(*work, "-e").out == "4\n"
    cli.run("groups", "delete-offsets", "night-shift", "--topic", "jobs")
    assert cli.json("groups", "describe", "night-shift")[0]["offsets"] == []


def check_streams_group(cli: Commands, cluster: RunningCluster) -> None:
    topology = streams.Topology(
        subtopologies=[streams.Subtopology(subtopology_id="0", source_topics=["jobs"])]
    )
    join = streams.StreamsGroupHeartbeatRequest(
        group_id="counting",
        member_id="thread",
        process_id="process",
        rebalance_timeout_ms=60_000,
        topology=topology,
        active_tasks=[],
        standby_tasks=[],
        warmup_tasks=[],
    )
    cluster.until("its task", lambda: cluster.ask(join, 0).active_tasks)
    (member,) = cli.json("groups", "describe", "counting")[0]["members"]
    assert (member["activeTasks"], member["partitions"]) == (["0_0"], [["jobs", 0]])
    assert "0_0" in cli.run("groups", "describe", "counting", "--members").out
    reset = (
        "groups",
        "reset-offsets",
        "counting",
        "--topic",
        "jobs",
        "--to-offset",
        1,
        "--execute",
    )
    assert "has members" in cli.run(*reset, code=1).err
    leave = streams.StreamsGroupHeartbeatRequest(
        group_id="counting", member_id="thread", member_epoch=-1
    )
    assert cluster.ask(leave, 0).error_code == ErrorCode.NONE
    cli.run(*reset)
    (lag,) = cli.json("groups", "lag", "counting")["groups"]
    assert (lag["protocolType"], lag["lag"]) == ("streams", 4)
    cli.run("groups", "delete", "counting")
