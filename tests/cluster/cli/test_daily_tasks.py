"""Runs the tasks of docs/reference/cli.md with `--json` on three nodes, and then with nodes down.

The test also runs on Apache Kafka (`MINIKAFKA_INTEROP_TARGET=kafka`). All tasks share one cluster
and run in the order of `TASKS`, because starting three nodes takes longer than all the commands.
"""

import asyncio
import json
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from harness.brokers.cluster import RunningCluster
from harness.tools.commands import Commands
from harness.waiting import wait_until

from minikafka_client import Consumer, Producer

SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "1",
    "auto.leader.rebalance.enable": "false",
    "min.insync.replicas": "1",
    "group.initial.rebalance.delay.ms": "0",
    "log.initial.task.delay.ms": "3600000",
}
NOON_MS = 1_767_268_800_000  # 2026-01-01T12:00Z
HOUR_MS = 3_600_000


class Operator(Commands):
    def __init__(self, cluster: RunningCluster, folder: Path) -> None:
        super().__init__(cluster.bootstrap)
        self.cluster = cluster
        self.folder = folder

    def soon(self, is_right: Callable[[Any], object], *words: object) -> Any:
        """Repeat a command until its JSON output satisfies `is_right`, and return that output."""

        def ask() -> list[Any] | None:
            done = self.run(*words, "--json", code=None)
            return [json.loads(done.out)] if done.out and is_right(json.loads(done.out)) else None

        return self.cluster.until(f"{words}", ask)[0]

    def settled(self) -> None:
        """Wait until every broker has applied all metadata changes so far."""
        name = f"marker-{os.urandom(4).hex()}"
        self.run("topics", "create", name, "-p", 1, "-r", 1)
        for node in self.cluster.living():
            self.cluster.until(
                name,
                lambda node=node: self.cluster.metadata(name, among=[node]).topics[0].partitions,
            )

    def replicas(self, topic: str) -> list[list[int]]:
        self.settled()
        return [
            each["replicas"] for each in self.json("topics", "describe", topic)[0]["partitions"]
        ]

    def configs(self, *resource: object) -> dict[str, str]:
        self.settled()
        found = self.json("configs", "describe", *resource)["configs"]
        return {c["name"]: c["value"] for c in found if c["source"].startswith("DYNAMIC")}

    def offsets(self, group: str) -> list[int]:
        return [row["offset"] for row in self.json("groups", "describe", group)[0]["offsets"]]

    def values(self, *words: object) -> list[str | None]:
        lines = self.run("consume", *words, "-e", "--json").out.splitlines()
        return [json.loads(line)["value"] for line in lines]

    def saved(self, name: str, text: str) -> Path:
        (self.folder / name).write_text(text)
        return self.folder / name


def check_health(cli: Operator) -> None:
    def is_healthy(found: Any) -> bool:
        state = found["brokers"], found["offline"], found["unseen"]
        return found["healthy"] and state == ([1, 2, 3], [], [])

    cli.soon(is_healthy, "cluster", "health")


def describe_the_quorum(cli: Operator) -> None:
    assert sorted(each["nodeId"] for each in cli.json("cluster", "quorum")["voters"]) == [1, 2, 3]
    for node in cli.cluster.nodes * 3:
        before = cli.cluster.controller().node_id
        named = Commands(node.bootstrap).json("cluster", "describe")["controllerId"]
        assert named in (before, cli.cluster.controller().node_id)


def create_and_grow_a_topic(cli: Operator) -> None:
    made = cli.json("topics", "create", "orders", "-p", 2, "-r", 3)
    assert (made["partitions"], made["replicationFactor"]) == (2, 3)
    assert cli.json("topics", "alter", "orders", "-p", 3)["partitions"] == 3
    for name in ("tmp.a", "tmp-b", "my-tmp.c"):
        cli.run("topics", "create", name, "-p", 1, "-r", 1)


def list_and_describe_topics(cli: Operator) -> None:
    cli.settled()
    assert cli.json("topics", "list", "--regex", "tmp.*") == ["tmp-b", "tmp.a"]
    assert cli.json("topics", "list", "tmp.*") == [], "patterns require --regex"
    (described,) = cli.json("topics", "describe", "--regex", "ord.*")
    assert [sorted(each["replicas"]) for each in described["partitions"]] == [[1, 2, 3]] * 3


def change_a_setting(cli: Operator) -> None:
    cli.json("configs", "alter", "topic", "orders", "--set", "retention.ms=-1")
    assert cli.configs("topic", "orders")["retention.ms"] == "-1"


def delete_topics(cli: Operator) -> None:
    refused = cli.answering("n", "topics", "delete", "--regex", "tmp.*")
    assert (refused.code, "2 topics, including all records: tmp-b, tmp.a." in refused.err) == (
        1,
        True,
    )
    assert cli.json("topics", "delete", "--regex", "tmp.*") == ["tmp-b", "tmp.a"]
    cli.soon(lambda names: names == ["my-tmp.c"], "topics", "list", "--regex", ".*tmp.*")


def write_a_record_and_a_tombstone(cli: Operator) -> None:
    lines = [
        {"partition": partition, "timestamp": NOON_MS + n * HOUR_MS, "value": f"{partition}.{n}"}
        for partition in range(3)
        for n in range(10)
    ]
    lines.append({"partition": 2, "key": "gone", "value": None})
    cli.run("produce", "orders", "--json", stdin="\n".join(map(json.dumps, lines)).encode())
    assert cli.values("orders", "-p", 2, "-o", 9) == ["2.9", None]


def read_last_records_and_from_a_time(cli: Operator) -> None:
    assert cli.values("orders", "-p", 0, "-o", "@2026-01-01T20:00") == ["0.8", "0.9"]
    cli.run("topics", "create", "payments", "-p", 1, "-r", 3)

    async def write() -> None:
        async with Producer(cli.bootstrap, transactional_id="paying") as producer:
            for value in (b"a", b"b", b"c", b"aborted"):
                await producer.begin_transaction()
                await producer.send("payments", value)
                is_aborted = value == b"aborted"
                await (producer.abort_transaction if is_aborted else producer.commit_transaction)()

    asyncio.run(write())
    cli.soon(lambda rows: rows[0]["offset"] == 8, "topics", "offsets", "payments")
    uncommitted = ("payments", "--isolation", "read_uncommitted")
    assert cli.values(*uncommitted, "-o", -1) == ["aborted"]
    assert cli.values("payments", "-o", -2) == ["b", "c"]
    assert cli.values(*uncommitted, "-o", -10) == ["a", "b", "c", "aborted"]


def drop_old_records(cli: Operator) -> None:
    by_date = cli.json("topics", "delete-records", "orders", "--before", "2026-01-01T14:00+01:00")
    assert [each["startOffset"] for each in by_date] == [1, 1, 1]
    plan = {"partitions": [{"topic": "orders", "partition": 0, "offset": 2}], "version": 1}
    by_file = ("topics", "delete-records", "--from-file", cli.saved("cut.json", json.dumps(plan)))
    refused = cli.answering("", *by_file)
    assert (refused.code, "about 1 record: orders-0 (1)." in refused.err) == (1, True)
    assert cli.json(*by_file) == [{"topic": "orders", "partition": 0, "startOffset": 2}]


def show_group_lag(cli: Operator) -> None:
    assert len(cli.values("orders", "-g", "billing", "-o", "beginning")) == 27
    cli.run("groups", "reset-offsets", "audit", "--topic", "orders", "--to-offset", 5, "--execute")
    lags = cli.json("groups", "lag")
    assert lags["totalLag"] == 16
    assert [(each["group"], each["topics"]) for each in lags["groups"]] == [
        ("audit", {"orders": 16}),
        ("billing", {"orders": 0}),
    ]


def show_group_members(cli: Operator) -> None:
    async def look() -> Any:
        assigned = asyncio.Event()

        async def on_assigned(_: object) -> None:
            assigned.set()

        async with Consumer(cli.bootstrap, "orders", group="live", on_assigned=on_assigned):
            await assigned.wait()
            return await asyncio.to_thread(
                cli.in_a_process, "groups", "describe", "live", "--members", "--json"
            )

    ((member,),) = [group["members"] for group in json.loads(asyncio.run(look()))]
    assert member["partitions"] == [["orders", 0], ["orders", 1], ["orders", 2]]


def rewind_save_and_restore(cli: Operator) -> None:
    saved = cli.run("groups", "export-offsets", "billing").out
    assert saved == "orders,0,10\norders,1,10\norders,2,11\n"
    as_json = json.dumps(cli.json("groups", "export-offsets", "billing"))
    for name, text in (("saved.csv", saved), ("saved.json", as_json)):
        cli.json("groups", "reset-offsets", "billing", "--to-earliest", "--execute")
        assert cli.offsets("billing") == [2, 1, 1]
        cli.json(
            "groups", "reset-offsets", "billing", "--from-file", cli.saved(name, text), "--execute"
        )
        assert cli.offsets("billing") == [10, 10, 11]
    cli.json("groups", "reset-offsets", "audit-2", "--to-group", "audit", "--execute")
    assert cli.offsets("audit-2") == [5, 5, 5]


def remove_groups_and_offsets(cli: Operator) -> None:
    cli.json("groups", "delete-offsets", "billing", "--topic", "orders:0")
    assert cli.offsets("billing") == [10, 11]
    assert cli.answering("no", "groups", "delete", "--regex", "audit.*").code == 1
    assert cli.json("groups", "delete", "--regex", "audit.*") == ["audit", "audit-2"]
    assert cli.json("groups", "list", "--regex", "audit.*") == []


def show_disk_usage(cli: Operator) -> None:
    cli.run("topics", "create", "bulk", "--replica-assignment", "1,1,1")
    for partition in range(3):
        cli.run("produce", "bulk", "-p", partition, stdin=(b"x" * 99_999 + b"\n") * 40)
    largest = cli.json("topics", "sizes")[0]
    assert (largest["topic"], largest["replicas"]) == ("bulk", 3)
    assert 12_000_000 < largest["size"] == largest["oneCopySize"] < 12_100_000


def reassign_partitions(cli: Operator) -> None:
    plan = cli.json("partitions", "reassign", "bulk", "--brokers", "1,2,3")
    assert sorted(each["replicas"] for each in plan["partitions"]) == [[2], [3]]
    from_file = ("partitions", "reassign", "--from-file", cli.saved("plan.json", json.dumps(plan)))
    cli.json(*from_file, "--execute", "--throttle", "1K", "--no-wait")
    moving = cli.json("partitions", "moves")["partitions"]
    assert [each["copiedBytes"] < each["totalBytes"] for each in moving] == [True, True]
    assert cli.configs("broker", 2)["follower.replication.throttled.rate"] == "1024"
    turned = plan | {
        "partitions": [e | {"replicas": [5 - e["replicas"][0]]} for e in plan["partitions"]]
    }
    cli.run(
        *from_file[:-1],
        "-",
        "--execute",
        "--throttle",
        "1K",
        "--no-wait",
        stdin=json.dumps(turned).encode(),
    )
    sources = cli.configs("topic", "bulk")["leader.replication.throttled.replicas"].split(",")
    assert [pair[-2:] for pair in sources] == [":1", ":1"], (
        "partial copies are not sources (KAFKA-10779)"
    )
    assert len(cli.json("partitions", "cancel")["partitions"]) == 2
    assert cli.replicas("bulk") == [[1], [1], [1]]
    assert not [key for key in cli.configs("topic", "bulk") if "throttled" in key]

    by_hand = "leader.replication.throttled.replicas"
    cli.run("configs", "alter", "topic", "payments", "--set", f"{by_hand}=0:1")
    cli.settled()
    cli.run("partitions", "reassign", "bulk", "-r", 1, "--execute")
    assert "no reassignment to cancel" in cli.run("partitions", "cancel", "bulk").err
    assert cli.json("partitions", "cancel", "bulk")["partitions"] == []
    assert by_hand in cli.configs("topic", "payments"), "other topics must keep their throttles"
    cli.run("partitions", "reassign", "payments", "-r", 3, "--execute")
    assert by_hand not in cli.configs("topic", "payments"), "a leftover throttle must be removed"
    cli.run("configs", "alter", "broker", 1, "--set", "leader.replication.throttled.rate=1")
    cli.settled()
    cli.run("partitions", "moves", "--wait")
    assert not [key for key in cli.configs("broker", 1) if "throttled" in key], (
        "rate was not removed"
    )

    shown = cli.answering("", *from_file, "--execute", "--throttle", "1G").err
    assert "\r2 of 2 partitions moved, 0 B remaining" in shown
    assert sorted(cli.replicas("bulk")) == [[1], [2], [3]]
    for resource in (("topic", "bulk"), ("broker", 1), ("broker", 2), ("broker", 3)):
        assert not [key for key in cli.configs(*resource) if "throttled" in key]
    cli.json("partitions", "reassign", "bulk", "-r", 2, "--execute")
    assert sorted(broker for each in cli.replicas("bulk") for broker in each) == [1, 1, 2, 2, 3, 3]
    assert cli.answering("n", "partitions", "reassign", "bulk", "-r", 1, "--execute").code == 1
    assert len(cli.values("bulk")) == 120


def elect_preferred_leaders(cli: Operator) -> None:
    cli.run("topics", "create", "led", "--replica-assignment", "1:2")
    cli.cluster.wait_in_sync("led", count=2)
    plan = {"partitions": [{"topic": "led", "partition": 0, "replicas": [2, 1]}]}
    cli.run(
        "partitions", "reassign", "--from-file", "-", "--execute", stdin=json.dumps(plan).encode()
    )
    assert cli.replicas("led") == [[2, 1]]
    assert ["led", 0] in cli.json("cluster", "health", code=None)["notPreferred"]
    elected = cli.json("partitions", "elect", "led")
    assert elected == [{"topic": "led", "partition": 0, "before": 1, "after": 2}]


def abort_an_open_transaction(cli: Operator) -> None:
    async def leave_open() -> None:
        producer = Producer(
            cli.bootstrap, transactional_id="paying", transaction_timeout_ms=600_000
        )
        async with producer:
            await producer.begin_transaction()
            await producer.send("payments", b"open")
            await asyncio.to_thread(abort_it)

    def abort_it() -> None:
        hanging = cli.in_a_process("transactions", "find-hanging", "--longer-than", 0, "--json")
        assert json.loads(hanging) == [], "the coordinator knows this transaction"
        cli.in_a_process("transactions", "abort", "payments", 0, "--start-offset", 8, "--json")

    asyncio.run(leave_open())
    assert [each["transactionalId"] for each in cli.json("transactions", "list")] == ["paying"]
    assert cli.values("payments") == ["a", "b", "c"]


def manage_users_acls_and_quotas(cli: Operator) -> None:
    cli.json("users", "set", "alice", "--password-file", cli.saved("password", "secret\n"))
    cli.json("acls", "add", "--allow-principal", "User:alice", "--producer", "--topic", "orders")
    cli.json("quotas", "alter", "--user", "alice", "--set", "producer_byte_rate=1024")
    cli.settled()
    assert {each["user"] for each in cli.json("users", "list")} == {"alice"}
    assert len(cli.json("acls", "list", "--topic", "orders")) == 3
    assert cli.json("quotas", "describe")[0]["quotas"] == {"producer_byte_rate": 1024}


def remove_and_add_a_voter(cli: Operator) -> None:
    def voters() -> list[int]:
        return sorted(each["nodeId"] for each in cli.json("cluster", "quorum")["voters"])

    node = cli.cluster.others(cli.cluster.controller())[0]
    assert cli.answering("n", "cluster", "remove-voter", node.node_id).code == 1
    for arguments in (
        ("--node-config", node.properties_file),
        (node.node_id, "--listener", f"CONTROLLER://{node.controller_address}"),
    ):
        assert cli.json("cluster", "remove-voter", node.node_id)["voters"] == voters()
        assert node.node_id not in voters()
        assert cli.json("cluster", "add-voter", *arguments)["directoryId"] == node.directory_id
        assert voters() == [1, 2, 3]

    def is_unregistered() -> bool:
        return cli.answering("y", "cluster", "unregister-controller", node.node_id).code == 0

    assert cli.json("cluster", "unregister-controller", node.node_id)["unregistered"]
    wait_until(is_unregistered)  # The controller is running, so it registers again.


def with_a_broker_down(cli: Operator) -> None:
    """Check that commands print partial results when a broker is down. This task is extra."""
    cli.run("topics", "create", "sole", "--replica-assignment", "1,2,3")
    for partition in range(3):
        cli.run("produce", "sole", "-p", partition, stdin=b"%d\n" % partition)
    cli.run("groups", "reset-offsets", "slow", "--topic", "sole", "--to-earliest", "--execute")
    cli.cluster[3].stop()
    cli.soon(lambda found: ["sole", 2] in found["offline"], "cluster", "health")
    cli.settled()

    def partial(*words: object, missing: str = "sole-2") -> Any:
        done = cli.run(*words, "--json", code=1)
        assert missing in done.err
        return (
            [json.loads(line) for line in done.out.splitlines()]
            if words[0] == "consume"
            else json.loads(done.out)
        )

    health = partial("cluster", "health", missing="brokers down: 1")
    assert (health["healthy"], health["fencedBrokers"]) == (False, [3])
    assert ["orders", 0] in health["underReplicated"]
    assert [each["id"] for each in cli.json("cluster", "describe")["fencedBrokers"]] == [3]
    assert [row["offset"] for row in partial("topics", "offsets", "sole")] == [1, 1, None]
    for words in ((), ("-o", -1), ("-g", "reading", "-o", "beginning")):
        assert sorted(each["value"] for each in partial("consume", "sole", "-e", *words)) == [
            "0",
            "1",
        ]
    (lag,) = partial("groups", "lag", "slow")["groups"]
    assert (lag["lag"], lag["unknownPartitions"]) == (2, 1)
    assert [row["lag"] for row in partial("groups", "describe", "slow")[0]["offsets"]] == [
        1,
        1,
        None,
    ]
    assert not partial("groups", "reset-offsets", "slow", "--to-latest", "--execute")["executed"]
    assert cli.json(
        "groups", "reset-offsets", "slow", "--topic", "sole:1", "--to-latest", "--execute"
    )
    assert cli.run("groups", "export-offsets", "slow").out == "sole,0,0\nsole,1,1\nsole,2,0\n"
    only = ("groups", "reset-offsets", "slow", "--topic", "sole:0", "--to-latest", "--execute")
    cli.run(*only)
    totals = partial("groups", "lag", "slow")
    assert (totals["totalLag"], totals["groups"][0]["lag"]) == (None, None), "unknown is not zero"
    assert partial("topics", "sizes", "sole", missing="broker 3")[0]["partitions"] == 2
    assert {each["broker"] for each in partial("cluster", "log-dirs", missing="broker 3")} == {1, 2}
    assert len(partial("cluster", "api-versions", missing="broker 3")) == 2
    assert partial("transactions", "find-hanging", "--topic", "sole") == []
    assert len(partial("topics", "delete-records", "sole", "--before", 0)) == 2
    assert partial("partitions", "elect", "sole", "--unclean") == []
    assert "is down" in cli.run("configs", "describe", "broker", 3, code=1).err
    impatient = Commands(cli.bootstrap, ("-X", "default.api.timeout.ms=1000"))
    cli.cluster.until(
        "the refusal",
        lambda: "no majority" in impatient.run("cluster", "remove-voter", 2, code=1).err,
    )


def retire_a_broker(cli: Operator) -> None:
    retire = ("cluster", "retire", 3, "--allow-fewer-replicas")
    assert "add a broker" in cli.run(*retire[:-1], code=1).err
    assert not cli.json(*retire, code=1)["unregistered"], "it holds the only copy of sole-2"
    assert cli.replicas("sole")[2] == [3]
    cli.cluster.start()
    cli.soon(lambda found: not found["offline"], "cluster", "health")
    cli.settled()
    assert cli.answering("n", *retire).code == 1
    assert not cli.json(*retire)["unregistered"], "the broker is still running"
    cli.json("cluster", "remove-voter", 3)
    cli.cluster[3].stop()
    cli.soon(lambda found: found["unregistered"], *retire)
    cli.soon(lambda found: found["healthy"] and found["brokers"] == [1, 2], "cluster", "health")
    assert sorted(cli.values("sole")) == ["0", "1", "2"]


def an_unclean_election(cli: Operator) -> None:
    """Node 3, no longer a voter, restarts, becomes the only in-sync replica and stops again."""
    cli.cluster.start()
    cli.settled()
    cli.run("topics", "create", "risky", "--replica-assignment", "3")
    cli.run("produce", "risky", stdin=(b"x" * 99_999 + b"\n") * 40)
    plan = {"partitions": [{"topic": "risky", "partition": 0, "replicas": [3, 1]}]}
    path = cli.saved("risky.json", json.dumps(plan))
    cli.run(
        "partitions", "reassign", "--from-file", path, "--execute", "--throttle", 1, "--no-wait"
    )
    cli.cluster[3].stop()
    cli.soon(lambda found: ["risky", 0] in found["offline"], "cluster", "health")
    cli.settled()
    impatient = Commands(cli.bootstrap, ("-X", "default.api.timeout.ms=500"))
    cli.cluster.until(
        "the end of waiting",
        lambda: (
            "risky-0: the reassignment is blocked"
            in impatient.run("partitions", "moves", "--wait", code=1).err
        ),
    )
    assert cli.answering("n", "partitions", "elect", "--unclean").code == 1
    elected = cli.json("partitions", "elect", "risky", "--unclean")
    assert elected == [{"topic": "risky", "partition": 0, "before": None, "after": 1}]


def without_a_majority(cli: Operator) -> None:
    """Check the error when only one of two voters is running. This task is extra."""
    cli.cluster[2].kill()
    impatient = Commands(cli.cluster[1].bootstrap, ("-X", "default.api.timeout.ms=500"))
    cli.cluster.until(
        "the leader to resign",
        lambda: "majority" in impatient.run("cluster", "quorum", code=None).err,
    )
    health = json.loads(
        cli.cluster.until(
            "a report", lambda: impatient.run("cluster", "health", "--json", code=1).out
        )
    )
    assert (health["laggingVoters"], health["reassigning"]) == (None, None), "unknown is not zero"


TASKS = (
    check_health,
    describe_the_quorum,
    create_and_grow_a_topic,
    list_and_describe_topics,
    change_a_setting,
    delete_topics,
    write_a_record_and_a_tombstone,
    read_last_records_and_from_a_time,
    drop_old_records,
    show_group_lag,
    show_group_members,
    rewind_save_and_restore,
    remove_groups_and_offsets,
    show_disk_usage,
    reassign_partitions,
    elect_preferred_leaders,
    abort_an_open_transaction,
    manage_users_acls_and_quotas,
    remove_and_add_a_voter,
    with_a_broker_down,
    retire_a_broker,
    an_unclean_election,
    without_a_majority,
)


@pytest.mark.slow
def test_the_daily_tasks(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, first_id=1, dynamic=True, settings=SETTINGS) as cluster:
        operator = Operator(cluster, tmp_path)
        for task in TASKS:
            task(operator)
