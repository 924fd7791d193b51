"""Tests of target assignments that are computed and recorded in steps."""

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember
from unit.coordinators.group.classic_member import ClassicMember
from unit.coordinators.group.stream_thread import AT_ONCE, Thread, subtopology
from unit.coordinators.group.test_share_groups import Worker, initialize

from minikafka.protocol.errors import ErrorCode
from minikafka.server.coordinators.group.modern import target_assignment
from minikafka.server.coordinators.group.offsets import expiry
from minikafka.server.coordinators.group.streams.configured_topology import StatusCode


@pytest.fixture
def bench(monkeypatch):
    """A bench with the topics `t` and `u`, on which every step of an assignment pauses."""
    monkeypatch.setattr(target_assignment, "HEARTBEAT_EFFORT", 1)
    monkeypatch.setattr(target_assignment, "STEP_EFFORT", 1)
    made = Bench(
        group_consumer_assignment_interval_ms="0", group_share_assignment_interval_ms="0", **AT_ONCE
    )
    made.add_topic("t", 6)
    made.add_topic("u", 2)
    return made


def group(bench):
    return bench.shard.state.modern_groups["g"]


def targets(bench):
    """Return the number of partitions in each member's target."""
    return {key: sum(map(len, each.values())) for key, each in group(bench).targets.items()}


def settle(bench, *members):
    for _ in range(6):
        for member in members:
            assert not isinstance(member.beat(), ErrorCode)
        bench.wait(300)


def wait_until(bench, condition):
    for _ in range(500):
        if condition():
            return
        bench.wait(1)
    pytest.fail("the condition never held")


def test_member_gets_its_partitions_after_the_pause(bench):
    a = ConsumerMember(bench, "a")
    a.beat()
    assert (a.epoch, a.partitions, bench.state()) == (1, [], ("Assigning", 2, 1))
    bench.wait(100)
    a.beat()
    assert (a.epoch, len(a.partitions), bench.state()) == (2, 6, ("Stable", 2, 2))


def test_classic_member_rejoins_only_when_the_assignment_is_ready(bench):
    a, old = ConsumerMember(bench, "a"), ClassicMember(bench)
    settle(bench, a)
    old.join()
    old.sync(None)
    assert not old.beat()
    bench.wait(100)
    assert old.beat() == ErrorCode.REBALANCE_IN_PROGRESS


def test_member_that_left_during_the_pause_gets_no_target(bench):
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    settle(bench, a)
    b.beat()
    b.beat(member_epoch=-1)
    bench.wait(100)
    assert (list(targets(bench)), bench.state()[0]) == (["a"], "Assigning")
    settle(bench, a)
    assert len(a.partitions) == 6


@pytest.mark.parametrize("pause_ms", range(7))
@pytest.mark.parametrize("change", ["unsubscribe", "delete"])
def test_topic_that_is_gone_after_the_pause_is_not_assigned(bench, change, pause_ms):
    a = ConsumerMember(bench, "a", subscribed_topic_names=["t", "u"])
    a.beat()
    bench.wait(pause_ms)
    assert not targets(bench)
    if change == "delete":
        bench.remove_topic("u")
    else:
        a.beat(subscribed_topic_names=["t"])
    bench.wait(100)
    assert targets(bench) == {"a": 6}


def test_partitions_get_an_owner_if_a_member_changes_to_a_pattern_without_topics(bench):
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b", subscribed_topic_regex="t")
    settle(bench, a)
    b.beat()
    bench.wait(1)
    a.beat()
    b.beat(subscribed_topic_regex="none")
    settle(bench, a, b)
    assert (len(a.partitions), b.partitions) == (6, [])


def test_tasks_that_are_gone_after_the_pause_are_not_assigned(bench):
    a = Thread(bench, "a", subtopology("0", "t"))
    a.beat()
    assert "in progress" in a.statuses[StatusCode.ASSIGNMENT_DELAYED]
    bench.remove_topic("t")
    bench.add_topic("t", 2)
    bench.wait(100)
    assert targets(bench) == {"a": 2}


@pytest.mark.parametrize("is_deleted", [False, True])
def test_assignment_of_an_emptied_group_is_not_installed(bench, is_deleted):
    a = ConsumerMember(bench, "a")
    a.beat()
    a.beat(member_epoch=-1)
    if is_deleted:
        bench.ask(lambda waiter, decision, _: expiry.delete_group(bench.shard.state, "g", decision))
    ConsumerMember(bench, "a", subscribed_topic_names=["t", "u"]).beat()
    written = len(bench.log)
    bench.wait(100)
    assert len(bench.log) == written


def test_assignment_for_a_refused_join_is_not_installed(bench):
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    settle(bench, a)
    bench.refuses = True
    assert ConsumerMember(bench, "refused").beat() is ErrorCode.COORDINATOR_NOT_AVAILABLE
    bench.refuses = False
    settle(bench, b, a)  # This join gets the epoch that the refused one would have had.
    assert targets(bench) == {"a": 3, "b": 3}


def test_assignment_starts_again_if_one_of_its_records_is_refused(bench):
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    settle(bench, a)
    b.beat()
    bench.refuses = True
    wait_until(bench, lambda: bench.refusal_count)
    bench.refuses = False
    settle(bench, a, b)
    assert targets(bench) == {"a": 3, "b": 3}


def test_static_member_that_restarts_during_the_pause_inherits_the_target(bench):
    a, b = ConsumerMember(bench, "a", instance_id="i"), ConsumerMember(bench, "b")
    settle(bench, a)
    b.beat()
    a.beat(member_epoch=-2)
    ConsumerMember(bench, "restarted", instance_id="i").beat()
    bench.wait(100)
    assert targets(bench) == {"restarted": 3, "b": 3}


@pytest.mark.parametrize("pause_ms", range(0, 32, 2))
@pytest.mark.parametrize("fails_over", [False, True])
def test_static_member_may_restart_after_any_step(bench, pause_ms, fails_over):
    old, z = ConsumerMember(bench, "m", instance_id="i"), ConsumerMember(bench, "z")
    settle(bench, old, z)
    a, new = ConsumerMember(bench, "a"), ConsumerMember(bench, "new", instance_id="i")
    a.beat()
    bench.wait(pause_ms)
    old.beat(member_epoch=-2)
    new.beat()
    if fails_over:
        bench.restart(compacted=True)
    settle(bench, a, new, z)
    assert sorted(a.partitions + new.partitions + z.partitions) == list(range(6))
    assert (targets(bench), bench.state()[0]) == ({"a": 2, "new": 2, "z": 2}, "Stable")


@pytest.mark.parametrize("pause_ms", range(0, 24, 2))
def test_downgrade_after_any_step_ends_the_assignment_and_rebalances(bench, pause_ms):
    a, old = ConsumerMember(bench, "a", instance_id="i"), ClassicMember(bench)
    settle(bench, a)
    old.join()
    old.sync(None)
    bench.wait(pause_ms)
    a.beat(member_epoch=-2)
    ClassicMember(bench, instance_id="i").join()
    written = len(bench.log)
    bench.wait(100)
    assert (len(bench.log), bench.shard.state.modern_groups) == (written, {})
    assert old.beat() in (ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.ILLEGAL_GENERATION)


def test_share_partitions_that_are_initialized_during_the_pause_are_assigned(bench):
    a = Worker(bench, "a")
    a.beat()
    initialize(bench)
    settle(bench, a)
    assert len(a.partitions) == 6


@pytest.mark.parametrize("fails_over", [False, True])
def test_no_partition_moves_while_the_targets_are_incomplete(bench, fails_over):
    a, b, z = (ConsumerMember(bench, name) for name in "abz")
    settle(bench, z)
    a.beat()
    bench.wait(200)
    a.beat()  # It waits for partitions of z, so it would follow a new target at once.
    z.beat(member_epoch=-1)
    before = dict(group(bench).targets)
    b.beat(subscribed_topic_names=["t", "u"])
    wait_until(bench, lambda: group(bench).targets != before)
    if fails_over:
        bench.restart(compacted=True)
    a.beat()
    assert (a.partitions, bench.state()[0]) == ([], "Assigning")
    settle(bench, a, b)
    assert (len(a.partitions), len(b.partitions)) == (4, 4)


@pytest.mark.parametrize("kind", ["uniform", "range", "streams"])
def test_recorded_targets_never_overlap(bench, kind):
    """Kafka may take over after any step, and its assignors would keep a duplicate for good."""

    def member(name):
        if kind == "streams":
            return Thread(bench, name, subtopology("0", "t"))
        return ConsumerMember(bench, name, server_assignor=kind)

    def is_recorded():
        listed = [
            (source, index)
            for target in group(bench).targets.values()
            for source, indexes in target.items()
            for index in indexes
        ]
        assert len(listed) == len(set(listed))
        return group(bench).epoch == group(bench).assignment_epoch

    members = []
    for name in "mzab":
        members.append(member(name))
        members[-1].beat()
        wait_until(bench, is_recorded)
        settle(bench, *members)
    assert sorted(targets(bench).values()) == [1, 1, 2, 2]


def test_members_get_time_to_move_before_the_next_targets_are_recorded(bench, monkeypatch):
    a = ConsumerMember(bench, "a")
    a.beat()
    for name in "bcd":
        ConsumerMember(bench, name).beat()
    bench.wait(100)
    a.beat()
    wait_until(bench, lambda: bench.state()[0] != "Assigning")
    # The next heartbeat would already record some targets, and so make all members wait again.
    monkeypatch.setattr(target_assignment, "HEARTBEAT_EFFORT", 90)
    ConsumerMember(bench, "e").beat()
    a.beat(topic_partitions=[])
    assert len(a.partitions) == 2


def test_constant_joins_and_leaves_do_not_starve_the_group(bench):
    a, guests = ConsumerMember(bench, "z"), []
    for number in range(150):
        guests.append(ConsumerMember(bench, f"guest{number}", server_assignor="range"))
        guests[-1].beat()
        if len(guests) > 4:
            guests.pop(0).beat(member_epoch=-1)
        if number > 10:
            a.beat()
        bench.wait(1)
    assert a.epoch > 200
    assert a.partitions
