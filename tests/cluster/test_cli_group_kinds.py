"""`minikafka groups` and `consume` with share groups and streams groups."""

from pathlib import Path

from harness.cluster import RunningCluster
from harness.commands import Commands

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


def test_a_queue_and_an_application(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, 1, SETTINGS) as cluster:
        me = Commands(cluster.bootstrap)
        me.run("topics", "create", "jobs", "-p", 1)
        me.run("produce", "jobs", stdin=b"0\n1\n2\n3\n4\n")
        work_on_a_queue(me, cluster)
        look_at_an_application(me, cluster)
        assert {each["group"]: each["type"] for each in me.json("groups", "list")} == {
            "workers": "share",
            "night-shift": "share",
        }
        assert me.json("groups", "delete", "--regex", ".*") == ["night-shift", "workers"]
        assert me.json("groups", "list", "--type", "share") == []


def work_on_a_queue(me: Commands, cluster: RunningCluster) -> None:
    work = ("consume", "jobs", "--share", "workers")
    assert me.run(*work, "-o", "beginning", "-c", 2).out == "0\n1\n"
    cluster.until("the backlog", lambda: me.json("groups", "lag")["totalLag"] == 3)
    (queue,) = me.json("groups", "describe", "workers")
    assert (queue["protocolType"], queue["offsets"][0]["lag"]) == ("share", 3)
    assert me.run(*work, "-e").out == "2\n3\n4\n"
    me.run("groups", "reset-offsets", "workers", "--topic", "jobs", "--to-offset", 4, "--execute")
    assert me.run("groups", "export-offsets", "workers").out == "jobs,0,4\n"
    me.run(
        "groups",
        "reset-offsets",
        "night-shift",
        "--type",
        "share",
        "--to-group",
        "workers",
        "--execute",
    )
    assert me.run(*work, "-e").out == "4\n"
    me.run("groups", "delete-offsets", "night-shift", "--topic", "jobs")
    assert me.json("groups", "describe", "night-shift")[0]["offsets"] == []


def look_at_an_application(me: Commands, cluster: RunningCluster) -> None:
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
    (member,) = me.json("groups", "describe", "counting")[0]["members"]
    assert (member["activeTasks"], member["partitions"]) == (["0_0"], [["jobs", 0]])
    assert "0_0" in me.run("groups", "describe", "counting", "--members").out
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
    assert "has members" in me.run(*reset, code=1).err
    leave = streams.StreamsGroupHeartbeatRequest(
        group_id="counting", member_id="thread", member_epoch=-1
    )
    assert cluster.ask(leave, 0).error_code == 0
    me.run(*reset)
    (lag,) = me.json("groups", "lag", "counting")["groups"]
    assert (lag["protocolType"], lag["lag"]) == ("streams", 4)
    me.run("groups", "delete", "counting")
