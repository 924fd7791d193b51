"""Tests consumer groups with each Python client: joining, leaving, dying and static members."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.sdk.sdk_topics import ask_admin
from harness.third_party import group_queries
from harness.third_party.clients import PYTHON_CLIENTS, Keyed
from harness.third_party.members import (
    CONSUMER_PROTOCOL,
    PYTHON_LIBRARIES,
    Member,
    start_python_member,
    wait_for_balanced_assignment,
)
from harness.waiting import wait_until

PARTITIONS = 12
SHORT_SESSION_MS = 6000
"""For the members that a test kills. All others have a session that a busy machine cannot end."""
LONG_SESSION_MS = 45_000

each_library = pytest.mark.parametrize("library", PYTHON_LIBRARIES)


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    # The initial rebalance delay lets members learn about the topic before the leader assigns it.
    # Otherwise the leader rejoins when it learns, and kafka-python can lose that join if a poll
    # times out between JoinGroup and SyncGroup. This also happens against Apache Kafka.
    settings = {
        "group.initial.rebalance.delay.ms": "500",
        "group.consumer.min.session.timeout.ms": str(SHORT_SESSION_MS),
        "group.consumer.session.timeout.ms": str(SHORT_SESSION_MS),
        "group.consumer.min.heartbeat.interval.ms": "200",
        "group.consumer.heartbeat.interval.ms": "200",
    }
    with RunningBroker(tmp_path_factory.mktemp("groups"), settings) as running:
        yield running
        running.assert_alive()


class Members:
    """Starts members of one group, and kills the remaining ones on `close`."""

    def __init__(self, broker: RunningBroker, library: str, group: str) -> None:
        self.broker = broker
        self.client_name = library
        self.group = group
        self.topic = f"{group}-topic"
        self.started: list[Member] = []
        with broker.connect() as wire:
            wire.create_topic(self.topic, PARTITIONS)

    def start(self, instance: str | None = None, session_ms: int = LONG_SESSION_MS) -> Member:
        member = start_python_member(
            self.client_name, self.broker.bootstrap, self.group, self.topic, instance, session_ms
        )
        self.started.append(member)
        return member

    def wait_for_rebalances_to_end(self) -> None:
        """Wait until the group is stable and no assignment has changed for a second.

        A leader may rejoin unprompted, and kafka-python reports one assignment several times.
        """
        seen: list[list[int]] = []

        def is_stable() -> bool:
            group = ask_admin(self.broker.bootstrap, lambda admin: admin.describe_group(self.group))
            seen.append([member.changes_count for member in self.started])
            return group.state == "Stable" and len(seen) > 1 and seen[-1] == seen[-2]

        wait_until(is_stable, what="a stable group", interval_s=1)

    def committed_count(self) -> int:
        with self.broker.connect() as wire:
            offsets = group_queries.committed(wire, self.group, self.topic, PARTITIONS)
        return sum(max(offset, 0) for offset in offsets.values())

    def close(self) -> None:
        for member in self.started:
            member.kill()


@pytest.fixture
def members(
    broker: RunningBroker, library: str, request: pytest.FixtureRequest
) -> Iterator[Members]:
    made = Members(broker, library, f"{library}-{request.node.originalname}")
    yield made
    made.close()


@pytest.mark.slow
@pytest.mark.parametrize("library", [*PYTHON_LIBRARIES, CONSUMER_PROTOCOL])
def test_partitions_are_reassigned_when_members_leave_or_die(members: Members) -> None:
    first, third = members.start(), members.start()
    second = members.start(session_ms=SHORT_SESSION_MS)
    wait_for_balanced_assignment([first, second, third], PARTITIONS)
    third.leave()
    # The session of the member that left has not expired by then.
    wait_for_balanced_assignment([first, second], PARTITIONS, timeout_s=30)
    second.kill()
    wait_for_balanced_assignment([first], PARTITIONS)


@pytest.mark.slow
@each_library
def test_a_static_member_returns_without_a_rebalance(members: Members) -> None:
    # The first member is the leader. A restarted leader may trigger a rebalance when its metadata
    # arrives.
    stays = members.start("one")
    wait_for_balanced_assignment([stays], PARTITIONS)
    restarts = members.start("two")
    wait_for_balanced_assignment([stays, restarts], PARTITIONS)
    members.wait_for_rebalances_to_end()
    told, had = stays.changes_count, restarts.owned
    restarts.kill()
    back = members.start("two")
    wait_for_balanced_assignment([stays, back], PARTITIONS)
    assert back.owned == had
    assert stays.changes_count == told


def configure_group(broker: RunningBroker, group: str, setting: str) -> None:
    command = [sys.executable, "-m", "minikafka", "configs", "alter", "group", group]
    subprocess.run([*command, "--set", setting, "-b", broker.bootstrap], check=True)


@pytest.mark.parametrize("library", [CONSUMER_PROTOCOL])
def test_static_member_returns_without_a_rebalance_with_kip_848(members: Members) -> None:
    """With KIP-848, a static member must leave before a new process can use its instance id."""
    configure_group(members.broker, members.group, "consumer.session.timeout.ms=45000")
    stays, restarts = members.start("one"), members.start("two")
    wait_for_balanced_assignment([stays, restarts], PARTITIONS)
    members.wait_for_rebalances_to_end()
    told, had = stays.changes_count, restarts.owned
    restarts.leave()
    back = members.start("two")
    wait_for_balanced_assignment([stays, back], PARTITIONS)
    assert back.owned == had
    assert stays.changes_count == told


@pytest.mark.slow
@each_library
def test_commits_survive_the_death_of_broker_and_member(library: str, tmp_path: Path) -> None:
    client = next(each for each in PYTHON_CLIENTS if each.name == library)
    with RunningBroker(tmp_path) as own_broker, closing(Members(own_broker, library, "g")) as made:
        client.produce(own_broker.bootstrap, made.topic, [Keyed(b"%d" % n, b"") for n in range(60)])
        reader = made.start(session_ms=SHORT_SESSION_MS)
        read_all(reader, 60)
        reader.wait_until(reader.commit)
        assert made.committed_count() == 60
        reader.kill()
        own_broker.kill()
        own_broker.start()
        client.produce(own_broker.bootstrap, made.topic, [Keyed(b"%d" % n, b"") for n in range(30)])
        again = made.start()
        read_all(again, 30)
        again.leave()
        assert len(again.read) == 30
        assert not set(reader.read) & set(again.read)


def read_all(member: Member, count: int) -> None:
    member.wait_until(lambda: len(member.read) >= count)
    assert len(member.read) == count
