"""The scripts that change a cluster change only their target, and nothing if a plan is invalid."""

import asyncio
import json
from contextlib import contextmanager
from functools import partial

import pytest
from harness.brokers.cluster import RunningCluster
from harness.tools.commands import captured, sent_twice

from minikafka.scripts.main import main
from minikafka_client import Admin, ResourceType


class Operator:
    """Runs scripts on a cluster, and observes everything that they can change."""

    def __init__(self, cluster, directory):
        self.cluster, self.file = cluster, directory / "plan.json"

    def run(self, line, code=0):
        name, *words = line.split()
        where = ["--bootstrap-server", self.cluster[0].bootstrap]
        done = captured(lambda: main([f"kafka-{name}", *where, *words]))
        assert done.code == code, done
        return done.out + done.err

    def reassign(self, options, *entries, code=0):
        self.write(*entries)
        return self.run(f"reassign-partitions --reassignment-json-file {self.file} {options}", code)

    def write(self, *entries):
        keys = ("topic", "partition", "replicas", "log_dirs")
        listed = [dict(zip(keys, each, strict=False)) for each in entries]
        self.file.write_text(json.dumps({"partitions": listed, "topics": listed}))

    def create(self, topic, assignment):
        """Create a topic with more data than a throttled move can copy."""
        self.cluster.create_topic(topic, assignment=assignment)
        self.run(
            f"producer-perf-test --topic {topic} --num-records 24 --record-size 70000 "
            "--throughput -1"
        )

    @contextmanager
    def changing(self, expected):
        """Assert that the block makes exactly these changes. None stands for a removed value."""
        before = asyncio.run(self._state())
        yield
        wanted = {key: value for key, value in (before | expected).items() if value is not None}
        self.cluster.until(str(expected), lambda: asyncio.run(self._state()) == wanted)

    async def _state(self):
        async with Admin(self.cluster[0].bootstrap) as admin:
            state = {"voters": {v.replica_id for v in (await admin.describe_quorum()).voters}}
            topics = await admin.describe_topics()
            for name, topic in topics.items():
                for number, each in topic.partitions.items():
                    state[f"{name}-{number}"] = list(each.replicas)
                    state[f"leader of {name}-{number}"] = each.leader
            brokers = [node.node_id for node in self.cluster.nodes if node.is_running]
            for kind, names in ((ResourceType.TOPIC, topics), (ResourceType.BROKER, brokers)):
                for name in names:
                    configs = (await admin.describe_configs(kind, name)).values()
                    own = f"DYNAMIC_{kind.name}_CONFIG"
                    if values := {each.value for each in configs if each.source.name == own}:
                        state[f"configs of {name}"] = values
            return state


@pytest.fixture(scope="module")
def operator(tmp_path_factory):
    directory = tmp_path_factory.mktemp("cluster")
    settings = {"replica.fetch.max.bytes": "1000", "auto.leader.rebalance.enable": "false"}
    cluster = RunningCluster(directory, settings=settings, dynamic=True)
    home = cluster[2].log_dir
    cluster[2].configure(cluster.node_settings | {"log.dirs": f"{home},{home}-2"})
    with cluster:
        yield Operator(cluster, directory)


def test_generate_list_and_invalid_plans_change_nothing(operator):
    operator.cluster.create_topic("still", assignment=[[0], [0]])
    with operator.changing({}):
        operator.write(["still"])
        generate = f"reassign-partitions --generate --topics-to-move-json-file {operator.file}"
        proposal = json.loads(operator.run(f"{generate} --broker-list 1,2").splitlines()[-1])
        assert sorted(each["replicas"] for each in proposal["partitions"]) == [[1], [2]]
        assert operator.run("reassign-partitions --list") == "No partition reassignments found.\n"
        options = "--execute --throttle 1 --disallow-replication-factor-change"
        for entry, reason in [
            (("still", 1, [9]), "Unknown broker id 9"),
            (("still", 2, [1]), "Unable to find partition: still-2"),
            (("stil.", 0, [1]), "Topic stil. not found"),
            (("still", 0, [2]), "listed twice"),
            (("still", 1, [0, 1]), "replication factor of still-1"),
            (("still", 1, [1], ["/absent"]), "no log directory /absent"),
            (("still", 1, [1], ["any", "any"]), "one path for each replica"),
        ]:
            assert reason in operator.reassign(options, ("still", 0, [1]), entry, code=1)


def test_reassignments_and_their_throttles_are_independent(operator):
    operator.create("t", [[0], [0], [0]])
    first, second = ("t", 0, [0, 1]), ("t", 1, [1])

    def rates(values):
        return {"configs of 0": values, "configs of 1": values}

    with operator.changing({"t-0": [0, 1], "configs of t": {"0:0", "0:1"}, **rates({"1"})}):
        operator.reassign("--execute --throttle 1", first)
    with operator.changing({}):
        assert "Use --additional" in operator.reassign("--execute", second, code=1)
        assert "still in progress" in operator.reassign("--verify", first)
        assert "t-0: replicas: 0,1. adding: 1." in operator.run("reassign-partitions --list")
    with operator.changing({"t-1": [1, 0], "configs of t": {"0:0,1:0", "0:1,1:1"}}):
        operator.reassign("--execute --additional --throttle 1", second)
    with operator.changing({"t-0": [0], "configs of t": {"1:0", "1:1"}}):
        operator.reassign("--cancel", first)
    with operator.changing({"t-1": [1], "leader of t-1": 1, **rates({"999999999"})}):
        operator.reassign("--execute --additional --throttle 999999999", second)
    with operator.changing({}):
        operator.reassign("--verify --preserve-throttles", second)
    with operator.changing({"configs of t": None, **rates(None)}):
        assert "t-1 is completed" in operator.reassign("--verify", second)


def test_moves_between_log_directories(operator):
    operator.create("disk", [[0]])
    home = operator.cluster[2].log_dir
    there, back = (("disk", 0, [2], [path]) for path in (f"{home}-2", str(home)))

    def wait_for(entry):
        operator.cluster.until(
            "the move", lambda: "completed successfully" in operator.reassign("--verify", entry)
        )

    with operator.changing({"disk-0": [2], "leader of disk-0": 2}):
        operator.reassign("--execute", there)
        wait_for(there)
    with operator.changing({"configs of 2": {"1"}}):
        operator.reassign("--execute --replica-alter-log-dirs-throttle 1", back)
    assert "disk-0-2 is still in progress" in operator.reassign("--verify", back)
    with operator.changing({"configs of 2": None}):
        operator.reassign("--cancel", back)
    wait_for(there)
    assert [path.parent.name for path in home.parent.glob("*/disk-0")] == [f"{home.name}-2"]


def test_leader_election_changes_only_the_named_partitions(operator):
    operator.cluster.create_topic("led", assignment=[[0, 1], [0, 1]])
    with operator.changing({"led-0": [1, 0], "led-1": [1, 0]}):
        operator.reassign("--execute", ("led", 0, [1, 0]), ("led", 1, [1, 0]))
    elect = "leader-election --election-type preferred"
    with operator.changing({}):
        for entries, code in (([], 0), ([("led", 0), ("led", 2)], 1)):
            operator.write(*entries)
            operator.run(f"{elect} --path-to-json-file {operator.file}", code)
    with operator.changing({"leader of led-1": 1}):
        operator.run(f"{elect} --topic led --partition 1")
    with operator.changing({"leader of led-0": 1}):
        assert operator.run(f"{elect} --all-topic-partitions").endswith("partitions led-0\n")


def test_only_the_named_voter_is_removed_and_added(operator, monkeypatch):
    monkeypatch.setattr(Admin, "remove_raft_voter", sent_twice(Admin.remove_raft_voter))
    node, other = operator.cluster.others(operator.cluster.controller())
    remove = f"metadata-quorum remove-controller -i {node.node_id} -d"
    add = f"metadata-quorum --command-config {node.properties_file} add-controller"
    with operator.changing({}):
        operator.run(f"{remove} {node.directory_id} --dry-run")
        operator.run(f"{remove} {other.directory_id}", code=1)
    with operator.changing({"voters": {0, 1, 2} - {node.node_id}}):
        operator.run(f"{remove} {node.directory_id}")
        operator.run(f"{add} --dry-run")
    with operator.changing({"voters": {0, 1, 2}}):
        assert operator.run(add) == (
            f"Added controller {node.node_id} with directory id {node.directory_id} and "
            f"endpoints: CONTROLLER://{node.controller_address}\n"
        )


def test_every_controller_leads_to_the_active_one(operator):
    for node in operator.cluster.nodes:
        line = f"kafka-metadata-quorum --bootstrap-controller {node.controller_address} describe"
        done = captured(partial(main, [*line.split(), "--replication"]))
        roles = [row.split()[-1] for row in done.out.splitlines()]
        assert roles == ["Status", "Leader", "Follower", "Follower"], done
