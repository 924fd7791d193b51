"""Tests that no step of a group's coordinator takes time for its members times their topics.

They count executed lines of Python, which unlike time does not depend on the machine.
"""

import sys
from random import Random

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember
from unit.coordinators.group.classic_member import ClassicMember
from unit.coordinators.group.stream_thread import AT_ONCE, Thread, described, subtopology
from unit.coordinators.group.test_share_groups import Worker, initialize

from minikafka.protocol.errors import ErrorCode
from minikafka.server.coordinators.decision import Decision
from minikafka.server.coordinators.group.assignors import uniform
from minikafka.server.coordinators.group.assignors.model import SubscribedTopic, Subscriber
from minikafka.server.coordinators.group.consumer import migration
from minikafka.server.coordinators.group.modern import target_assignment
from minikafka.server.coordinators.group.streams import configured_topology
from minikafka.server.coordinators.group.streams.configured_topology import MAX_TASKS, StatusCode

MEMBERS, TOPICS = 30, [f"t{number}" for number in range(100)]
KINDS = ["uniform", "range", "pattern", "share", "streams"]


def lines_run(action):
    count, before = 0, sys.gettrace()

    def trace(frame, event, argument):
        nonlocal count
        count += 1
        return trace

    sys.settrace(trace)
    try:
        action()
    finally:
        sys.settrace(before)
    return count


def new_bench(interval_ms):
    kinds = ("consumer", "share", "streams")
    intervals = {f"group_{kind}_assignment_interval_ms": str(interval_ms) for kind in kinds}
    bench = Bench(**{**AT_ONCE, **intervals})
    for name in TOPICS:
        bench.add_topic(name, 1)
    return bench


def member(bench, kind, number):
    """Create a member. Unless it is a stream thread, its subscription is unlike any other."""
    name, topics = f"m{number}", TOPICS[:number] + TOPICS[number + 1 :]
    if kind == "share":
        return Worker(bench, name, topics)
    if kind == "streams":
        return Thread(bench, name, *(subtopology(topic, topic) for topic in TOPICS))
    if kind == "pattern":
        return ConsumerMember(bench, name, subscribed_topic_regex=f"t.*|{name}")
    return ConsumerMember(bench, name, subscribed_topic_names=topics, server_assignor=kind)


def populate(bench, kind):
    """Let all members join within one assignment interval, and return them."""
    members = [member(bench, kind, number) for number in range(MEMBERS)]
    for _ in range(2):  # The first search knows only the first pattern.
        for each in members:
            each.beat()
        if kind == "share":
            initialize(bench)
        bench.wait(1000)
    return members


class CountedName(str):
    """A topic name that counts how often it is put into a set or looked up, even by C code."""

    __slots__ = ()
    uses = 0

    def __hash__(self):
        CountedName.uses += 1
        return super().__hash__()


@pytest.mark.parametrize("kind", ["uniform", "pattern", "share"])
def test_join_and_leave_do_not_visit_the_topics_of_other_members(kind):
    bench = new_bench(15_000)
    populate(bench, kind)
    group = bench.shard.state.modern_groups["g"]
    lists = [each.metadata.subscribed_topic_names for each in group.members.values()]
    lists += [each.topics for each in getattr(group, "patterns", {}).values()]
    for names in lists:
        names[:] = map(CountedName, names)
    assert sum(map(len, lists)) > 0.9 * MEMBERS * len(TOPICS)
    CountedName.uses, guest = 0, member(bench, kind, MEMBERS)
    guest.beat()
    assert guest.beat(member_epoch=-1).member_epoch == -1
    assert CountedName.uses <= len(TOPICS)


@pytest.mark.parametrize("kind", KINDS)
def test_every_step_of_an_assignment_is_short(kind, monkeypatch):
    bench = new_bench(5000)
    members = populate(bench, kind)
    bench.wait(5000)
    monkeypatch.setattr(target_assignment, "HEARTBEAT_EFFORT", 1)
    monkeypatch.setattr(target_assignment, "STEP_EFFORT", 1)
    steps = [lines_run(members[-1].beat)]
    while bench.shard.state.assignments:
        bench.now_ms += 1
        steps.append(lines_run(lambda: bench.decide(bench.shard.expire_timers)))
    group = bench.shard.state.modern_groups["g"]
    assert (group.assignment_epoch, len(group.targets)) == (group.epoch, MEMBERS)
    assert len(steps) > MEMBERS
    # Encoding and replaying one member's record is the longest step.
    assert max(steps) < 100 * (MEMBERS + len(TOPICS))


def test_small_group_is_assigned_in_the_same_heartbeat():
    bench = new_bench(0)
    for number in range(20):
        joined = member(bench, "uniform", number)
        joined.beat()
        assert joined.epoch == bench.state()[1]


def test_uniform_assignor_does_not_take_effort_for_every_pair_of_topics():
    def effort(topic_count):
        topics = {Random(n).getrandbits(64): SubscribedTopic(5) for n in range(topic_count)}
        owned = {topic_id: range(5) for topic_id in topics}
        old = Subscriber("old", None, None, list(topics), owned)
        new = [Subscriber(str(n), None, None, list(topics)[1:], {}) for n in range(9)]
        return sum(uniform.assign([old, *new], topics))

    assert effort(400) < 6 * effort(100)


def test_members_with_many_topics_expire_in_several_steps():
    bench, names = Bench(), [f"absent{number}" for number in range(2000)]
    for number in range(12):
        ConsumerMember(bench, f"m{number}", subscribed_topic_names=names).beat()
    bench.now_ms += 60_000
    bench.decide(bench.shard.expire_timers)
    assert 0 < len(bench.describe().members) < 12
    bench.wait(0)
    assert bench.state()[0] == "Empty"


def test_subscribed_topics_follow_members_and_patterns_and_survive_loading():
    bench = new_bench(0)
    a = ConsumerMember(bench, "a", subscribed_topic_names=["t1", "t2"])
    b, c = (ConsumerMember(bench, name, subscribed_topic_regex="t[23]") for name in "bc")
    for each in (a, b, c):
        each.beat()
    bench.wait(10)
    for leaving, expected in ((b, "t1 t2 t3"), (a, "t2 t3"), (c, "")):
        leaving.beat(member_epoch=-1)
        for _ in range(2):
            group = bench.shard.state.modern_groups["g"]
            assert sorted(group.all_subscribed_topics()) == expected.split()
            bench.restart(compacted=True)


def wide_topology():
    return [subtopology(str(n), "wide", logs=f"log{n}") for n in range(MAX_TASKS // 200 + 1)]


def test_topology_with_too_many_tasks_is_refused_and_leaves_nothing():
    bench = Bench()
    bench.add_topic("wide", 200)
    assert Thread(bench, "a", *wide_topology()).beat() is ErrorCode.STREAMS_INVALID_TOPOLOGY
    assert (bench.log, bench.shard.next_deadline_ms()) == ([], None)
    assert not isinstance(Thread(bench, "a", *wide_topology()[1:]).beat(), ErrorCode)


def test_topology_that_gets_too_many_tasks_later_gets_neither_tasks_nor_topics():
    bench = Bench(**AT_ONCE)
    a = Thread(bench, "a", *wide_topology())
    a.beat()
    bench.add_topic("wide", 200)
    a.beat()
    assert f"at most {MAX_TASKS}" in a.statuses[StatusCode.INCORRECTLY_PARTITIONED_TOPICS]
    assert (a.active, a.missing_topics, described(bench).group_state) == (set(), {}, "NotReady")


def test_stored_group_above_the_task_limit_gives_up_its_tasks_and_can_be_emptied(monkeypatch):
    bench = Bench(**AT_ONCE)
    bench.add_topic("t", 6)
    a = Thread(bench, "a")
    a.beat()
    assert len(a.active) == 6
    monkeypatch.setattr(configured_topology, "MAX_TASKS", 5)
    bench.restart(compacted=True)
    b = Thread(bench, "b")
    for each in (a, a, b):
        each.beat()
        assert "at most 5" in each.statuses[StatusCode.INCORRECTLY_PARTITIONED_TOPICS]
    assert (a.active, b.active, described(bench).group_state) == (set(), set(), "NotReady")
    for each in (a, b):
        each.beat(member_epoch=-1)
    assert described(bench).group_state == "Empty"


def test_upgrade_decodes_a_repeated_list_of_topics_once():
    bench, other = new_bench(15_000), ["t1", "\u00fc", "t1"]
    members = [ClassicMember(bench, topics) for topics in (TOPICS, TOPICS, other, other, [], [])]
    for each in members:
        each.join()
    bench.wait(6000)
    draft = migration.upgrade(bench.shard.state, bench.shard.state.groups["g"], Decision())
    lists = [draft.group.members[m.member_id].metadata.subscribed_topic_names for m in members]
    assert lists == [sorted(set(each.topics)) for each in members]
    assert len(set(map(id, lists))) == 3
