"""A member learns of an assignment whose response went to a connection that it had abandoned.

Each member uses port 0. A copy of the member sends the late heartbeat and receives its response.
"""

from copy import copy

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember
from unit.coordinators.group.stream_thread import Thread, settle
from unit.coordinators.group.test_share_groups import Worker, working

ABANDONED = 1


@pytest.fixture
def bench() -> Bench:
    kinds = ("consumer", "share", "streams")
    made = Bench(
        group_streams_initial_rebalance_delay_ms="0",
        **{f"group_{kind}_assignment_interval_ms": "0" for kind in kinds},
    )
    made.add_topic("t", 4)
    return made


def test_consumer_learns_of_revoked_and_of_added_partitions(bench: Bench) -> None:
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    for member in (a, a, b, b):
        member.beat()
    for member, partitions in ((a, [0, 1]), (b, [2, 3])):
        assert copy(member).beat(port=ABANDONED).assignment is not None
        member.beat()
        assert member.partitions == partitions
        assert member.beat().assignment is None


def test_share_consumer_learns_of_its_partitions(bench: Bench) -> None:
    a, b = Worker(bench, "a"), Worker(bench, "b")
    working(bench, a, b)
    b.beat(member_epoch=-1)
    assert copy(a).beat(port=ABANDONED).assignment is not None
    a.beat()
    assert a.partitions == [0, 1, 2, 3]


def test_stream_thread_learns_of_revoked_tasks(bench: Bench) -> None:
    unchanged = dict.fromkeys(("active_tasks", "standby_tasks", "warmup_tasks"))
    settle(a := Thread(bench, "a"))
    Thread(bench, "b").beat()
    assert copy(a).beat(port=ABANDONED, **unchanged).active_tasks is not None
    a.beat(**unchanged)
    assert len(a.active) == 2


def test_new_connection_alone_does_not_repeat_the_assignment(bench: Bench) -> None:
    a = ConsumerMember(bench, "a")
    a.beat()
    assert [a.beat(port=port).assignment for port in range(1, 20)] == 19 * [None]


def test_connections_of_former_members_are_forgotten(bench: Bench) -> None:
    members = [ConsumerMember(bench, f"m{number}") for number in range(5)]
    for member in members:
        member.beat()
    assert len(bench.shard.state.connections) == 5
    for member in members:
        member.beat(member_epoch=-1)
    assert not bench.shard.state.connections


def test_connection_is_forgotten_if_the_join_cannot_be_written(bench: Bench) -> None:
    ConsumerMember(bench, "a").beat()
    bench.refuses = True
    ConsumerMember(bench, "b").beat()
    assert len(bench.shard.state.connections) == 1
