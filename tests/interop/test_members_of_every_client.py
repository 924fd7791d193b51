"""Takes a group of each third-party client through its life cycle, from joining to deletion.

Each scenario has three members, twelve partitions and its own broker. The members' reports are
compared with the broker's responses and with the output of kafka-consumer-groups.

Members commit what they have read before each disruption, so no record may be read twice. The
exception is a broker restart, after which a client may start a new generation and read its
uncommitted records again, as the Java client does.
"""

import itertools
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.third_party import group_queries
from harness.third_party.client_process import wait_for_clients
from harness.third_party.clients import ConfluentKafka, Keyed
from harness.third_party.java_programs import GroupTool
from harness.third_party.members import (
    LIBRARIES,
    Library,
    Member,
    member_class,
    wait_for_balanced_assignment,
)
from harness.waiting import TIMEOUT_S

TOPIC = "story"
GROUP = "readers"
PARTITIONS = 12
LINES = 240

# Only the member that will be killed has the short session. Anything that happens well within the
# long session cannot have been caused by a session timeout.
SHORT_SESSION_MS = 8_000
LONG_SESSION_MS = 45_000
WITHIN_LONG_SESSION_S = 30.0


class Scenario:
    """The scenario for one client, with its broker, its produced lines and all its members."""

    def __init__(self, library: Library, directory: Path, tool: GroupTool) -> None:
        self.client = library
        self.tool = tool
        # The delay lets every member learn about the partitions before the leader assigns them.
        # Otherwise the leader rejoins.
        settings = {"group.initial.rebalance.delay.ms": "1000"}
        self.broker = RunningBroker(directory, settings)
        self.lines: list[str] = []
        self.started: list[Member] = []

    def close(self) -> None:
        for member in self.started:
            member.kill()
        self.broker.kill()

    def run_scenario(self) -> None:
        with self.broker.connect() as wire:
            wire.create_topic(TOPIC, PARTITIONS)
        last = self.dynamic_members_join_leave_and_die()
        last.leave()
        if self.client.static:
            members = self.static_members_are_restarted_one_by_one()
        else:
            members = [self.start(client_id) for client_id in ("one", "two", "three")]
            wait_for_balanced_assignment(members, PARTITIONS)
            self.read_and_commit(members)
        self.the_broker_is_killed_and_restarted(members)
        self.active_group_rejects_admin_changes()
        self.everybody_stops(members)
        self.the_tool_resets_and_deletes()

    # -- the phases

    def dynamic_members_join_leave_and_die(self) -> Member:
        stays, dies, leaves = members = [
            self.start("stays"),
            self.start("dies", SHORT_SESSION_MS),
            self.start("leaves"),
        ]
        wait_for_balanced_assignment(members, PARTITIONS)
        self.read_and_commit(members)
        self.assert_tool_shows_members(members)

        leaves.leave()
        wait_for_balanced_assignment([stays, dies], PARTITIONS, WITHIN_LONG_SESSION_S)
        self.read_and_commit([stays, dies])

        dies.kill()
        waited_s = wait_for_balanced_assignment([stays], PARTITIONS)
        assert waited_s > 1, "a member was removed before its session expired"
        self.read_and_commit([stays])
        self.assert_tool_shows_members([stays])
        return stays

    def static_members_are_restarted_one_by_one(self) -> list[Member]:
        """This includes the group's leader, whose restart is the harder case."""
        members = [self.start(name, instance=name) for name in ("one", "two", "three")]
        wait_for_balanced_assignment(members, PARTITIONS)
        self.read_and_commit(members)
        self.assert_tool_shows_members(members)
        before = self.generation()
        for position, restarts in enumerate(members):
            others = [member for member in members if member is not restarts]
            told = [member.changes_count for member in others]
            owned = restarts.owned
            if position == 0:
                restarts.kill()
            else:
                restarts.leave()
            back = self.start(restarts.client_id, instance=restarts.instance)
            members[position] = back
            wait_for_balanced_assignment(members, PARTITIONS, WITHIN_LONG_SESSION_S)
            assert back.owned == owned
            assert [member.changes_count for member in others] == told
            assert self.generation() == before
        self.read_and_commit(members)
        return members

    def the_broker_is_killed_and_restarted(self, members: list[Member]) -> None:
        before, ids = self.committed(), self.member_ids()
        self.broker.kill()
        self.broker.start()
        assert self.committed() == before
        self.produce()
        ends = self.ends()

        def commit_all() -> bool:
            for member in members:
                member.commit()
            return self.committed() == ends

        # A member that rejoins with a new id leaves its old id behind until that session expires.
        wait_for_clients(members, commit_all, timeout_s=LONG_SESSION_MS / 1000 + TIMEOUT_S)
        wait_for_clients(members, lambda: set(self.read()) == set(self.lines))
        for value, times in Counter(self.read()).items():
            assert times == 1 or value in self.lines[-LINES:], f"{value} was read {times} times"
        wait_for_balanced_assignment(members, PARTITIONS)
        assert self.member_ids() == ids or not self.client.keeps_member_id
        self.assert_tool_shows_members(members)

    def active_group_rejects_admin_changes(self) -> None:
        before = self.committed()
        refused = self.ask("--delete", "--group", GROUP)
        assert "GroupNotEmptyException" in refused
        refused = self.reset_to_earliest()
        assert "can only be reset if the group" in refused, refused
        refused = self.ask("--delete-offsets", "--group", GROUP, "--topic", TOPIC)
        assert "GroupSubscribedToTopicException" in refused or "subscribed" in refused, refused
        assert self.committed() == before

    def everybody_stops(self, members: list[Member]) -> None:
        for member in members:
            member.leave()
        if self.client.static:
            assert len(self.describe().members) == 3, "a static member stays until its session ends"
            self.tool.remove(self.broker.bootstrap, GROUP, "one", "two", "three")
        assert self.describe().state == "Empty"
        state = self.ask("--describe", "--group", GROUP, "--state")
        assert state.split()[-2:] == ["Empty", "0"], state
        self.produce()
        self.assert_tool_shows_offsets()

    def the_tool_resets_and_deletes(self) -> None:
        self.reset_to_earliest()
        assert set(self.committed().values()) == {0}
        self.assert_tool_shows_offsets()
        reader = self.start("reader")
        reader.wait_until(lambda: len(reader.read) >= len(self.lines))
        assert sorted(record.value for record in reader.read) == sorted(self.lines)
        reader.leave()

        deleted = self.ask("--delete-offsets", "--group", GROUP, "--topic", f"{TOPIC}:3")
        assert "Successful" in deleted, deleted
        assert [p for p, offset in self.committed().items() if offset < 0] == [3]
        assert GROUP in self.ask("--list").split()
        deleted = self.ask("--delete", "--group", GROUP)
        assert "was successful" in deleted, deleted
        assert GROUP not in self.ask("--list").split()
        assert set(self.committed().values()) == {-1}

    # -- steps that the phases share

    def start(
        self, client_id: str, session_ms: int = LONG_SESSION_MS, instance: str | None = None
    ) -> Member:
        member = member_class(self.client)(
            self.client, self.broker.bootstrap, GROUP, TOPIC, client_id, session_ms, instance
        )
        self.started.append(member)
        return member

    def produce(self) -> None:
        new = [f"line-{len(self.lines) + number}" for number in range(LINES)]
        self.lines += new
        records = [Keyed(line.encode(), line.encode()) for line in new]
        ConfluentKafka().produce(self.broker.bootstrap, TOPIC, records)

    def read_and_commit(self, members: list[Member]) -> None:
        """Produce more lines, and check that the members read each once and commit them."""
        self.produce()

        members[0].wait_until(lambda: len(self.read()) >= len(self.lines))
        assert Counter(self.read()) == Counter(self.lines)
        for member in members:
            self.assert_in_order(member)
            assert member.commit(), member.diagnostics()
        ends = self.ends()
        members[0].wait_until(lambda: self.committed() == ends)

    def read(self) -> list[str]:
        """Return the values that all current and former members have read."""
        everything = itertools.chain.from_iterable(member.read for member in self.started)
        return [record.value for record in everything]

    @staticmethod
    def assert_in_order(member: Member) -> None:
        by_partition: dict[int, list[int]] = {}
        for record in member.read:
            by_partition.setdefault(record.partition, []).append(record.offset)
        for offsets in by_partition.values():
            assert offsets == sorted(offsets)

    # -- queries to the broker and the tool

    def describe(self) -> group_queries.Group:
        with self.broker.connect() as wire:
            return group_queries.describe(wire, GROUP)

    def member_ids(self) -> set[str]:
        return {member.member_id for member in self.describe().members}

    def generation(self) -> int:
        with self.broker.connect() as wire:
            return group_queries.generation(wire, GROUP)

    def committed(self) -> dict[int, int]:
        with self.broker.connect() as wire:
            return group_queries.committed(wire, GROUP, TOPIC, PARTITIONS)

    def ends(self) -> dict[int, int]:
        with self.broker.connect() as wire:
            return {each: wire.end_offset(TOPIC, each) for each in range(PARTITIONS)}

    def ask(self, *arguments: str) -> str:
        return self.tool.ask(self.broker.bootstrap, *arguments)

    def reset_to_earliest(self) -> str:
        arguments = ["--group", GROUP, "--topic", TOPIC, "--to-earliest", "--execute"]
        return self.ask("--reset-offsets", *arguments)

    def assert_tool_shows_members(self, members: list[Member]) -> None:
        """Check the members, their partitions and the group's state as the tool shows them."""
        group = self.describe()
        ids = {member.client_id: member.member_id for member in group.members}
        expected = {member.client_id: member.owned or frozenset() for member in members}
        assert ids.keys() == expected.keys()

        for row in self.assert_tool_shows_offsets():
            assert row["CONSUMER-ID"] == ids[row["CLIENT-ID"]]
            assert row["HOST"] == "/127.0.0.1"
            assert int(row["PARTITION"]) in expected[row["CLIENT-ID"]]

        found = group_queries.rows(self.ask("--describe", "--group", GROUP, "--members"))
        shown = {row["CLIENT-ID"]: (row["CONSUMER-ID"], row["#PARTITIONS"]) for row in found}
        assert shown == {name: (ids[name], str(len(has))) for name, has in expected.items()}
        instances = {row.get("GROUP-INSTANCE-ID") for row in found}
        assert instances == {member.instance for member in members}

        (state,) = group_queries.rows(self.ask("--describe", "--group", GROUP, "--state"))
        assert state["COORDINATOR"] == self.broker.bootstrap
        assert state["ASSIGNMENT-STRATEGY"] == self.client.assignor
        assert (state["STATE"], state["#MEMBERS"]) == ("Stable", str(len(members)))

    def assert_tool_shows_offsets(self) -> list[dict[str, str]]:
        found = group_queries.rows(self.ask("--describe", "--group", GROUP))
        committed, ends = self.committed(), self.ends()
        shown = {
            int(row["PARTITION"]): (row["CURRENT-OFFSET"], row["LOG-END-OFFSET"], row["LAG"])
            for row in found
        }
        assert shown == {
            each: (str(committed[each]), str(ends[each]), str(ends[each] - committed[each]))
            for each in range(PARTITIONS)
        }
        return found


@pytest.fixture(scope="module")
def tool() -> Iterator[GroupTool]:
    with GroupTool() as running:
        yield running


@pytest.mark.parametrize("library", LIBRARIES, ids=lambda library: library.name)
def test_group_life_cycle(library: Library, tool: GroupTool, tmp_path: Path) -> None:
    with closing(Scenario(library, tmp_path, tool)) as scenario, scenario.broker:
        scenario.run_scenario()
        scenario.broker.assert_alive()
