"""The twenty tasks of docs/cli.md, with `--json`, on three nodes; then one of the nodes is down.

Both also run on Apache Kafka (`MINIKAFKA_INTEROP_TARGET=kafka`). One cluster serves them all, in
the order of `TASKS`, for three nodes cost more than all the commands.
"""

import asyncio
import json
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness.cluster import RunningCluster
from harness.commands import Commands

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
        """What a command prints once that is right: brokers hear of a change one after another."""

        def ask() -> list[Any] | None:
            done = self.run(*words, "--json", code=None)
            return [json.loads(done.out)] if done.out and is_right(json.loads(done.out)) else None

        return self.cluster.until(f"{words}", ask)[0]

    def settled(self) -> None:
        """Wait until every broker has heard of all changes so far."""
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


def is_all_well(me: Operator) -> None:
    health = me.soon(lambda found: found["healthy"], "cluster", "health")
    assert (health["brokers"], health["offline"], health["unseen"]) == ([1, 2, 3], [], [])


def brokers_controller_quorum(me: Operator) -> None:
    assert sorted(each["nodeId"] for each in me.json("cluster", "quorum")["voters"]) == [1, 2, 3]
    for node in me.cluster.nodes * 3:
        before = me.cluster.controller().node_id
        named = Commands(node.bootstrap).json("cluster", "describe")["controllerId"]
        assert named in (before, me.cluster.controller().node_id)


def create_and_grow_a_topic(me: Operator) -> None:
    made = me.json("topics", "create", "orders", "-p", 2, "-r", 3)
    assert (made["partitions"], made["replicationFactor"]) == (2, 3)
    assert me.json("topics", "alter", "orders", "-p", 3)["partitions"] == 3
    for name in ("tmp.a", "tmp-b", "my-tmp.c"):
        me.run("topics", "create", name, "-p", 1, "-r", 1)


def list_and_describe_topics(me: Operator) -> None:
    me.settled()
    assert me.json("topics", "list", "--regex", "tmp.*") == ["tmp-b", "tmp.a"]
    assert me.json("topics", "list", "tmp.*") == [], "a pattern only with --regex"
    (described,) = me.json("topics", "describe", "--regex", "ord.*")
    assert [sorted(each["replicas"]) for each in described["partitions"]] == [[1, 2, 3]] * 3


def change_a_setting(me: Operator) -> None:
    me.json("configs", "alter", "topic", "orders", "--set", "retention.ms=-1")
    assert me.configs("topic", "orders")["retention.ms"] == "-1"


def delete_topics(me: Operator) -> None:
    refused = me.answering("n", "topics", "delete", "--regex", "tmp.*")
    assert (refused.code, "2 topics, including all records: tmp-b, tmp.a." in refused.err) == (
        1,
        True,
    )
    assert me.json("topics", "delete", "--regex", "tmp.*") == ["tmp-b", "tmp.a"]
    me.soon(lambda names: names == ["my-tmp.c"], "topics", "list", "--regex", ".*tmp.*")


def write_a_record_and_a_tombstone(me: Operator) -> None:
    lines = [
        {"partition": partition, "timestamp": NOON_MS + n * HOUR_MS, "value": f"{partition}.{n}"}
        for partition in range(3)
        for n in range(10)
    ]
    lines.append({"partition": 2, "key": "gone", "value": None})
    me.run("produce", "orders", "--json", stdin="\n".join(map(json.dumps, lines)).encode())
    assert me.values("orders", "-p", 2, "-o", 9) == ["2.9", None]


def read_the_last_and_from_a_time(me: Operator) -> None:
    assert me.values("orders", "-p", 0, "-o", "@2026-01-01T20:00") == ["0.8", "0.9"]
    me.run("topics", "create", "payments", "-p", 1, "-r", 3)

    async def write() -> None:
        async with Producer(me.bootstrap, transactional_id="paying") as producer:
            for value in (b"a", b"b", b"c", b"aborted"):
                await producer.begin_transaction()
                await producer.send("payments", value)
                is_aborted = value == b"aborted"
                await (producer.abort_transaction if is_aborted else producer.commit_transaction)()

    asyncio.run(write())
    me.soon(lambda rows: rows[0]["offset"] == 8, "topics", "offsets", "payments")
    assert me.values("payments", "-o", -1) == ["aborted"]
    assert me.values("payments", "-o", -2, "--isolation", "read_committed") == ["b", "c"]
    assert me.values("payments", "-o", -10) == ["a", "b", "c", "aborted"]


def drop_old_records(me: Operator) -> None:
    by_date = me.json("topics", "delete-records", "orders", "--before", "2026-01-01T14:00+01:00")
    assert [each["startOffset"] for each in by_date] == [1, 1, 1]
    plan = {"partitions": [{"topic": "orders", "partition": 0, "offset": 2}], "version": 1}
    by_file = ("topics", "delete-records", "--from-file", me.saved("cut.json", json.dumps(plan)))
    refused = me.answering("", *by_file)
    assert (refused.code, "about 1 record: orders-0 (1)." in refused.err) == (1, True)
    assert me.json(*by_file) == [{"topic": "orders", "partition": 0, "startOffset": 2}]


def who_is_behind(me: Operator) -> None:
    assert len(me.values("orders", "-g", "billing", "-o", "beginning")) == 27
    me.run("groups", "reset-offsets", "audit", "--topic", "orders", "--to-offset", 5, "--execute")
    lags = me.json("groups", "lag")
    assert lags["totalLag"] == 16
    assert [(each["group"], each["topics"]) for each in lags["groups"]] == [
        ("audit", {"orders": 16}),
        ("billing", {"orders": 0}),
    ]


def who_owns_what(me: Operator) -> None:
    async def look() -> Any:
        assigned = asyncio.Event()

        async def on_assigned(_: object) -> None:
            assigned.set()

        async with Consumer(me.bootstrap, "orders", group="live", on_assigned=on_assigned):
            await assigned.wait()
            return await asyncio.to_thread(
                me.in_a_process, "groups", "describe", "live", "--members", "--json"
            )

    ((member,),) = [group["members"] for group in json.loads(asyncio.run(look()))]
    assert member["partitions"] == [["orders", 0], ["orders", 1], ["orders", 2]]


def rewind_save_and_restore(me: Operator) -> None:
    saved = me.run("groups", "export-offsets", "billing").out
    assert saved == "orders,0,10\norders,1,10\norders,2,11\n"
    as_json = json.dumps(me.json("groups", "export-offsets", "billing"))
    for name, text in (("saved.csv", saved), ("saved.json", as_json)):
        me.json("groups", "reset-offsets", "billing", "--to-earliest", "--execute")
        assert me.offsets("billing") == [2, 1, 1]
        me.json(
            "groups", "reset-offsets", "billing", "--from-file", me.saved(name, text), "--execute"
        )
        assert me.offsets("billing") == [10, 10, 11]
    me.json("groups", "reset-offsets", "audit-2", "--to-group", "audit", "--execute")
    assert me.offsets("audit-2") == [5, 5, 5]


def remove_groups_and_offsets(me: Operator) -> None:
    me.json("groups", "delete-offsets", "billing", "--topic", "orders:0")
    assert me.offsets("billing") == [10, 11]
    assert me.answering("no", "groups", "delete", "--regex", "audit.*").code == 1
    assert me.json("groups", "delete", "--regex", "audit.*") == ["audit", "audit-2"]
    assert me.json("groups", "list", "--regex", "audit.*") == []


def what_fills_the_disk(me: Operator) -> None:
    me.run("topics", "create", "bulk", "--replica-assignment", "1,1,1")
    for partition in range(3):
        me.run("produce", "bulk", "-p", partition, stdin=(b"x" * 99_999 + b"\n") * 40)
    largest = me.json("topics", "sizes")[0]
    assert (largest["topic"], largest["replicas"]) == ("bulk", 3)
    assert 12_000_000 < largest["size"] == largest["oneCopySize"] < 12_100_000


def move_replicas_and_change_their_number(me: Operator) -> None:
    plan = me.json("partitions", "reassign", "bulk", "--brokers", "1,2,3")
    assert sorted(each["replicas"] for each in plan["partitions"]) == [[2], [3]]
    from_file = ("partitions", "reassign", "--from-file", me.saved("plan.json", json.dumps(plan)))
    me.json(*from_file, "--execute", "--throttle", "1K", "--no-wait")
    moving = me.json("partitions", "moves")["partitions"]
    assert [each["copiedBytes"] < each["totalBytes"] for each in moving] == [True, True]
    assert me.configs("broker", 2)["follower.replication.throttled.rate"] == "1024"
    turned = plan | {
        "partitions": [e | {"replicas": [5 - e["replicas"][0]]} for e in plan["partitions"]]
    }
    me.run(
        *from_file[:-1],
        "-",
        "--execute",
        "--throttle",
        "1K",
        "--no-wait",
        stdin=json.dumps(turned).encode(),
    )
    sources = me.configs("topic", "bulk")["leader.replication.throttled.replicas"].split(",")
    assert [pair[-2:] for pair in sources] == [":1", ":1"], "half a copy is no source (KAFKA-10779)"
    assert len(me.json("partitions", "cancel")["partitions"]) == 2
    assert me.replicas("bulk") == [[1], [1], [1]]
    assert not [key for key in me.configs("topic", "bulk") if "throttled" in key]

    by_hand = "leader.replication.throttled.replicas"
    me.run("configs", "alter", "topic", "payments", "--set", f"{by_hand}=0:1")
    me.settled()
    me.run("partitions", "reassign", "bulk", "-r", 1, "--execute")
    me.run("partitions", "cancel", "bulk")
    assert by_hand in me.configs("topic", "payments"), "it is none of these commands' business"
    me.run("partitions", "reassign", "payments", "-r", 3, "--execute")
    assert by_hand not in me.configs("topic", "payments"), "as a run that was interrupted leaves it"
    me.run("configs", "alter", "broker", 1, "--set", "leader.replication.throttled.rate=1")
    me.settled()
    me.run("partitions", "moves", "--wait")
    assert not [key for key in me.configs("broker", 1) if "throttled" in key], "its topic is gone"

    shown = me.answering("", *from_file, "--execute", "--throttle", "1G").err
    assert "\r2 of 2 partitions moved, 0 B remaining" in shown
    assert sorted(me.replicas("bulk")) == [[1], [2], [3]]
    for resource in (("topic", "bulk"), ("broker", 1), ("broker", 2), ("broker", 3)):
        assert not [key for key in me.configs(*resource) if "throttled" in key]
    me.json("partitions", "reassign", "bulk", "-r", 2, "--execute")
    assert sorted(broker for each in me.replicas("bulk") for broker in each) == [1, 1, 2, 2, 3, 3]
    assert me.answering("n", "partitions", "reassign", "bulk", "-r", 1, "--execute").code == 1
    assert len(me.values("bulk")) == 120


def leaders_back(me: Operator) -> None:
    me.run("topics", "create", "led", "--replica-assignment", "1:2")
    me.cluster.wait_in_sync("led", count=2)
    plan = {"partitions": [{"topic": "led", "partition": 0, "replicas": [2, 1]}]}
    me.run(
        "partitions", "reassign", "--from-file", "-", "--execute", stdin=json.dumps(plan).encode()
    )
    assert me.replicas("led") == [[2, 1]]
    assert ["led", 0] in me.json("cluster", "health", code=None)["notPreferred"]
    elected = me.json("partitions", "elect", "led")
    assert elected == [{"topic": "led", "partition": 0, "before": 1, "after": 2}]


def a_transaction_that_hangs(me: Operator) -> None:
    async def leave_open() -> None:
        producer = Producer(me.bootstrap, transactional_id="paying", transaction_timeout_ms=600_000)
        async with producer:
            await producer.begin_transaction()
            await producer.send("payments", b"open")
            await asyncio.to_thread(end_it)

    def end_it() -> None:
        hanging = me.in_a_process("transactions", "find-hanging", "--longer-than", 0, "--json")
        assert json.loads(hanging) == [], "its coordinator knows of it"
        me.in_a_process("transactions", "abort", "payments", 0, "--start-offset", 8, "--json")

    asyncio.run(leave_open())
    assert [each["transactionalId"] for each in me.json("transactions", "list")] == ["paying"]
    assert me.values("payments", "--isolation", "read_committed") == ["a", "b", "c"]


def users_rights_quotas(me: Operator) -> None:
    me.json("users", "set", "alice", "--password-file", me.saved("password", "secret\n"))
    me.json("acls", "add", "--allow-principal", "User:alice", "--producer", "--topic", "orders")
    me.json("quotas", "alter", "--user", "alice", "--set", "producer_byte_rate=1024")
    me.settled()
    assert {each["user"] for each in me.json("users", "list")} == {"alice"}
    assert len(me.json("acls", "list", "--topic", "orders")) == 3
    assert me.json("quotas", "describe")[0]["quotas"] == {"producer_byte_rate": 1024}


def remove_and_add_a_voter(me: Operator) -> None:
    def voters() -> list[int]:
        return sorted(each["nodeId"] for each in me.json("cluster", "quorum")["voters"])

    node = me.cluster.others(me.cluster.controller())[0]
    assert me.answering("n", "cluster", "remove-voter", node.node_id).code == 1
    for way in (
        ("--node-config", node.properties_file),
        (node.node_id, "--listener", f"CONTROLLER://{node.controller_address}"),
    ):
        assert me.json("cluster", "remove-voter", node.node_id)["voters"] == voters()
        assert node.node_id not in voters()
        assert me.json("cluster", "add-voter", *way)["directoryId"] == node.directory_id
        assert voters() == [1, 2, 3]


def with_a_broker_down(me: Operator) -> None:
    """Not one of the twenty. What is known to be missing is not waited for."""
    me.run("topics", "create", "sole", "--replica-assignment", "1,2,3")
    for partition in range(3):
        me.run("produce", "sole", "-p", partition, stdin=b"%d\n" % partition)
    me.run("groups", "reset-offsets", "slow", "--topic", "sole", "--to-earliest", "--execute")
    me.cluster[3].stop()
    me.soon(lambda found: ["sole", 2] in found["offline"], "cluster", "health")
    me.settled()

    def partial(*words: object, missing: str = "sole-2") -> Any:
        done = me.run(*words, "--json", code=1)
        assert missing in done.err
        return (
            [json.loads(line) for line in done.out.splitlines()]
            if words[0] == "consume"
            else json.loads(done.out)
        )

    health = partial("cluster", "health", missing="brokers down: 1")
    assert (health["healthy"], health["fencedBrokers"]) == (False, [3])
    assert ["orders", 0] in health["underReplicated"]
    assert [each["id"] for each in me.json("cluster", "describe")["fencedBrokers"]] == [3]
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
    assert me.json(
        "groups", "reset-offsets", "slow", "--topic", "sole:1", "--to-latest", "--execute"
    )
    assert me.run("groups", "export-offsets", "slow").out == "sole,0,0\nsole,1,1\nsole,2,0\n"
    assert partial("topics", "sizes", "sole", missing="broker 3")[0]["partitions"] == 2
    assert {each["broker"] for each in partial("cluster", "log-dirs", missing="broker 3")} == {1, 2}
    assert len(partial("cluster", "api-versions", missing="broker 3")) == 2
    assert partial("transactions", "find-hanging", "--topic", "sole") == []
    assert len(partial("topics", "delete-records", "sole", "--before", 0)) == 2
    assert partial("partitions", "elect", "sole", "--unclean") == []
    assert "is down" in me.run("configs", "describe", "broker", 3, code=1).err
    hasty = Commands(me.bootstrap, ("-X", "default.api.timeout.ms=1000"))
    me.cluster.until(
        "the refusal",
        lambda: "no majority" in hasty.run("cluster", "remove-voter", 2, code=1).err,
    )


def retire_a_broker(me: Operator) -> None:
    retire = ("cluster", "retire", 3, "--allow-fewer-replicas")
    assert "add a broker" in me.run(*retire[:-1], code=1).err
    assert not me.json(*retire, code=1)["unregistered"], "it is down, with the only copy of sole-2"
    assert me.replicas("sole")[2] == [3]
    me.cluster.start()
    me.soon(lambda found: not found["offline"], "cluster", "health")
    me.settled()
    assert me.answering("n", *retire).code == 1
    assert not me.json(*retire)["unregistered"], "it still runs"
    me.json("cluster", "remove-voter", 3)
    me.cluster[3].stop()
    me.soon(lambda found: found["unregistered"], *retire)
    assert me.soon(lambda found: found["healthy"], "cluster", "health")["brokers"] == [1, 2]
    assert sorted(me.values("sole")) == ["0", "1", "2"]


def an_unclean_election(me: Operator) -> None:
    """Node 3, no longer a voter, comes back to be the last one in sync, and goes again."""
    me.cluster.start()
    me.settled()
    me.run("topics", "create", "risky", "--replica-assignment", "3")
    me.run("produce", "risky", stdin=(b"x" * 99_999 + b"\n") * 40)
    plan = {"partitions": [{"topic": "risky", "partition": 0, "replicas": [3, 1]}]}
    path = me.saved("risky.json", json.dumps(plan))
    me.run("partitions", "reassign", "--from-file", path, "--execute", "--throttle", 1, "--no-wait")
    me.cluster[3].stop()
    me.soon(lambda found: ["risky", 0] in found["offline"], "cluster", "health")
    me.settled()
    hasty = Commands(me.bootstrap, ("-X", "default.api.timeout.ms=500"))
    me.cluster.until(
        "the end of waiting",
        lambda: (
            "risky-0: the reassignment is blocked"
            in hasty.run("partitions", "moves", "--wait", code=1).err
        ),
    )
    assert me.answering("n", "partitions", "elect", "--unclean").code == 1
    elected = me.json("partitions", "elect", "risky", "--unclean")
    assert elected == [{"topic": "risky", "partition": 0, "before": None, "after": 1}]


def without_a_majority(me: Operator) -> None:
    """Not one of the twenty either. Of the two voters, one is left."""
    me.cluster[2].kill()
    hasty = Commands(me.cluster[1].bootstrap, ("-X", "default.api.timeout.ms=500"))
    me.cluster.until(
        "the leader to resign", lambda: "majority" in hasty.run("cluster", "quorum", code=None).err
    )


TASKS = (
    is_all_well,
    brokers_controller_quorum,
    create_and_grow_a_topic,
    list_and_describe_topics,
    change_a_setting,
    delete_topics,
    write_a_record_and_a_tombstone,
    read_the_last_and_from_a_time,
    drop_old_records,
    who_is_behind,
    who_owns_what,
    rewind_save_and_restore,
    remove_groups_and_offsets,
    what_fills_the_disk,
    move_replicas_and_change_their_number,
    leaders_back,
    a_transaction_that_hangs,
    users_rights_quotas,
    remove_and_add_a_voter,
    with_a_broker_down,
    retire_a_broker,
    an_unclean_election,
    without_a_majority,
)


def test_the_daily_tasks(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, first_id=1, dynamic=True, settings=SETTINGS) as cluster:
        operator = Operator(cluster, tmp_path)
        for task in TASKS:
            task(operator)
