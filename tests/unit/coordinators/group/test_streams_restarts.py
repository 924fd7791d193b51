"""Tests static members and task offsets, with which stream threads keep tasks over a restart."""

import pytest
from unit.coordinators.group.bench import Bench
from unit.coordinators.group.stream_thread import AT_ONCE, Thread, described, settle

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.streams_group_heartbeat import Endpoint, TaskIds, TaskOffset


@pytest.fixture
def bench() -> Bench:
    made = Bench(**AT_ONCE, group_streams_max_size="2")
    made.add_topic("t", 4)
    return made


@pytest.fixture
def pair(bench: Bench) -> tuple[Thread, Thread]:
    """Two static members that fill the group. The first has left temporarily."""
    a, b = (Thread(bench, name, instance_id=name) for name in "ab")
    settle(a, b)
    assert a.beat(member_epoch=-2, instance_id="a").member_epoch == -2
    return a, b


def at(*offsets: tuple[int, int]) -> list[TaskOffset]:
    return [TaskOffset(subtopology_id="0", partition=i, offset=offset) for i, offset in offsets]


@pytest.mark.parametrize(("process_id", "new_epochs"), [("a", 0), ("other", 1)])
def test_successor_gets_the_tasks_at_once(
    bench: Bench, pair: tuple[Thread, Thread], process_id: str, new_epochs: int
) -> None:
    a, b = pair
    settle(b)
    epoch = described(bench).group_epoch
    successor = Thread(
        bench, "a2", instance_id="a", process_id=process_id, user_endpoint=Endpoint(host="moved")
    )
    successor.beat()
    assert (successor.active, len(b.active)) == (a.active, 2)
    assert described(bench).group_epoch == epoch + new_epochs
    assert [each.user_endpoint.host for each in b.beat().partitions_by_user_endpoint] == ["moved"]
    assert a.beat(member_epoch=epoch, instance_id="a") == ErrorCode.FENCED_INSTANCE_ID


def test_successor_without_a_rack_has_none(bench: Bench) -> None:
    a = Thread(bench, "a", instance_id="a", rack_id="r1")
    settle(a)
    assert [each.rack_id for each in described(bench).members] == ["r1"]
    a.beat(member_epoch=-2, instance_id="a")
    Thread(bench, "a2", instance_id="a").beat()
    assert [each.rack_id for each in described(bench).members] == [None]


def test_instance_id_errors(bench: Bench, pair: tuple[Thread, Thread]) -> None:
    _, b = pair
    assert Thread(bench, "b2", instance_id="b").beat() == ErrorCode.UNRELEASED_INSTANCE_ID
    assert b.beat(instance_id="unknown") == ErrorCode.UNKNOWN_MEMBER_ID
    assert b.beat(member_epoch=-2) == ErrorCode.INVALID_REQUEST
    assert sorted(each.instance_id for each in described(bench).members) == ["a", "b"]


def test_member_may_return_with_its_own_id(pair: tuple[Thread, Thread]) -> None:
    a, _ = pair
    tasks = a.active
    a.abandon()
    a.beat()
    assert a.active == tasks


def test_tasks_are_released_when_the_session_expires(
    bench: Bench, pair: tuple[Thread, Thread]
) -> None:
    _, b = pair
    bench.wait(44_000)
    settle(b)
    assert len(b.active) == 2
    bench.wait(1000)
    settle(b)
    assert len(b.active) == 4


def test_task_offsets_are_described_until_the_member_rejoins(bench: Bench) -> None:
    def offsets() -> list[list[int]]:
        (member,) = described(bench).members
        return [[e.offset for e in each] for each in (member.task_offsets, member.task_end_offsets)]

    a = Thread(bench, "a")
    a.beat(task_offsets=at((0, 5)), task_end_offsets=at((0, 9)))
    a.beat(task_offsets=at((0, 6)))
    assert a.beat(task_end_offsets=at((0, 1), (0, 2))) == ErrorCode.INVALID_REQUEST
    assert offsets() == [[6], [9]]
    a.abandon()
    a.beat()
    assert offsets() == [[], []]


@pytest.mark.parametrize("kept", [(0, 1), (0, 2), (2, 3)])
def test_tasks_go_to_the_member_with_the_most_local_state(kept: tuple[int, int]) -> None:
    bench = Bench()
    bench.add_topic("t", 4)
    a = Thread(bench, "a", task_offsets=at(*((index, 50) for index in kept)))
    b = Thread(bench, "b", task_offsets=at(*((index, 7) for index in range(4))))
    settle(a, b)
    bench.wait(3000)
    settle(a, b)
    assert a.active == {("0", index) for index in kept}


def test_reported_warmup_tasks_must_be_in_the_topology(bench: Bench) -> None:
    a = Thread(bench, "a")
    settle(a)
    assert a.beat(warmup_tasks=[TaskIds(subtopology_id="0", partitions=[3])]).error_code == 0
    unknown = [TaskIds(subtopology_id="0", partitions=[4])]
    assert a.beat(warmup_tasks=unknown) == ErrorCode.INVALID_REQUEST


def test_first_member_of_an_emptied_group_does_not_wait_for_the_assignment_interval() -> None:
    bench = Bench(group_streams_initial_rebalance_delay_ms="0")
    bench.add_topic("t", 4)
    for name in "ab":
        thread = Thread(bench, name)
        thread.beat()
        assert len(thread.active) == 4
        thread.beat(member_epoch=-1)
        assert described(bench).assignment_epoch == described(bench).group_epoch
