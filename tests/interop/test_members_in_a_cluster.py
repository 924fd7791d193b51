"""Groups of every client, including the SDK, keep working while each node is killed in turn.

The kills move each group's coordinator, its partition leaders and the controller. The same members
must read and commit everything that is written meanwhile.
"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from harness.brokers.cluster import RunningCluster
from harness.third_party import group_queries
from harness.third_party.client_process import wait_for_clients
from harness.third_party.clients import ConfluentKafka, Keyed
from harness.third_party.members import (
    LIBRARIES,
    OUR_SDK,
    Library,
    Member,
    member_class,
    wait_for_balanced_assignment,
)
from harness.waiting import TIMEOUT_S

TOPIC = "lived-through"
PARTITIONS = 6
LINES = 60
SESSION_MS = 45_000
LONG_ROUNDS = 5
# All clients and nodes share one machine, so a step can take long.
_TOGETHER_S = 4 * TIMEOUT_S


class Scenario:
    """A cluster with one group per client, and the lines that were produced so far."""

    def __init__(self, cluster: RunningCluster, libraries: tuple[Library, ...], each: int) -> None:
        self.cluster = cluster
        self.lines: list[str] = []
        cluster.create_topic(TOPIC, PARTITIONS)
        self.groups: dict[str, list[Member]] = {
            library.name: [self._start(library, number) for number in range(each)]
            for library in libraries
        }

    def _start(self, library: Library, number: int) -> Member:
        name = f"{library.name}-{number}"
        bootstrap = self.cluster.bootstrap
        return member_class(library)(library, bootstrap, library.name, TOPIC, name, SESSION_MS)

    def close(self) -> None:
        for members in self.groups.values():
            for member in members:
                member.kill()

    def settle(self) -> None:
        for members in self.groups.values():
            wait_for_balanced_assignment(members, PARTITIONS, _TOGETHER_S)

    def write_and_read(self) -> None:
        """Produce more lines, and wait until every group has read and committed all lines."""
        new = [f"line {len(self.lines) + number}" for number in range(LINES)]
        self.lines += new
        records = [Keyed(line.encode(), line.encode()) for line in new]
        ConfluentKafka().produce(self.cluster.bootstrap, TOPIC, records)
        for name, members in self.groups.items():
            for what, condition in (("read", self._has_read_all), ("commit", self._commit_all)):
                wait_for_clients(
                    members,
                    partial(condition, name),
                    what=f"{name} to {what} all lines",
                    timeout_s=_TOGETHER_S,
                )

    def _has_read_all(self, group: str) -> bool:
        read = {record.value for member in self.groups[group] for record in member.read}
        return read == set(self.lines)

    def _commit_all(self, group: str) -> bool:
        for member in self.groups[group]:
            member.commit()
        coordinator = self.cluster.coordinator(group)
        if not coordinator.is_running:
            return False
        with coordinator.peer(TIMEOUT_S) as peer:
            committed = group_queries.committed(peer, group, TOPIC, PARTITIONS)
        return sum(committed.values()) == len(self.lines)

    def every_node_dies_once(self) -> None:
        for node in self.cluster.nodes:
            node.kill()
            self.write_and_read()
            node.spawn()
            self.cluster.wait_unfenced()
            self.cluster.wait_in_sync(TOPIC, "__consumer_offsets")
            self.write_and_read()


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[RunningCluster]:
    settings = {
        "offsets.topic.num.partitions": "6",
        # This lets all members learn about the partitions before their leader assigns them.
        "group.initial.rebalance.delay.ms": "1000",
    }
    with RunningCluster(tmp_path, settings=settings, first_id=1) as running:
        yield running
        running.assert_alive()


def run_scenario(cluster: RunningCluster, rounds: int, each: int) -> None:
    scenario = Scenario(cluster, (*LIBRARIES, OUR_SDK), each)
    try:
        scenario.settle()
        scenario.write_and_read()
        for _ in range(rounds):
            scenario.every_node_dies_once()
        scenario.settle()
    finally:
        scenario.close()


def test_groups_of_every_client_survive_the_kill_of_each_node(
    cluster: RunningCluster,
) -> None:
    run_scenario(cluster, rounds=1, each=1)


@pytest.mark.mixed
def test_groups_of_two_members_survive_five_rounds_of_kills(cluster: RunningCluster) -> None:
    run_scenario(cluster, rounds=LONG_ROUNDS, each=2)
