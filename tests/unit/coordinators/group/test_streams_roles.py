"""Tests that the tasks of a streams group change their roles without being closed."""

from unit.coordinators.group.bench import Bench
from unit.coordinators.group.stream_thread import AT_ONCE, Thread, settle, subtopology

BOTH = {("0", 0), ("0", 1)}


def two_threads() -> tuple[Thread, Thread]:
    bench = Bench(**AT_ONCE, group_streams_num_standby_replicas="1")
    bench.add_topic("t", 2)
    bench.add_topic("log", 2)
    a, b = (Thread(bench, name, subtopology("0", "t", logs="log")) for name in "ab")
    return a, b


def test_standby_is_promoted_in_one_response() -> None:
    a, b = two_threads()
    settle(a, b)
    assert len(b.standby) == 1
    a.beat(member_epoch=-1)
    b.beat()
    assert (b.active, b.standby) == (BOTH, set())


def test_demoted_task_becomes_a_standby_at_once_and_moves_after_the_confirmation() -> None:
    a, b = two_threads()
    settle(a)
    b.beat()
    a.beat()
    assert (len(a.active), a.standby) == (1, BOTH - a.active)
    b.beat()
    assert not b.active
    settle(a, b)
    assert (b.active, b.standby) == (a.standby, a.active)


def test_standby_runs_until_the_active_task_is_released() -> None:
    a, b = two_threads()
    settle(a, b)
    active, standby = b.active, b.standby
    group = a.bench.shard.state.modern_groups["g"]
    group.targets.update(a=group.targets["b"], b=group.targets["a"])
    group.epoch = group.assignment_epoch = group.epoch + 1
    settle(b)
    assert (b.active, b.standby) == (set(), BOTH)
    for thread in (a, b, a, b):
        thread.beat()
        assert thread.active ^ thread.standby == BOTH
        assert not a.active & b.active
    assert (b.active, b.standby) == (standby, active)


def test_task_stays_with_a_member_that_has_not_applied_its_promotion() -> None:
    a, b = two_threads()
    settle(a, b)
    a.beat(member_epoch=-1)
    b.beat()
    sibling = Thread(b.bench, "c", subtopology("0", "t", logs="log"), process_id="b")
    for _ in range(3):
        b.active, b.standby = set(), BOTH
        b.beat()
        sibling.beat()
        assert not sibling.active
    settle(b, sibling)
    assert len(sibling.active) == 1
