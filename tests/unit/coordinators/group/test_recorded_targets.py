"""Tests the steps that record an assignment in which two members exchange all partitions."""

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember, settle
from unit.coordinators.group.test_paused_assignments import group

from minikafka.server.coordinators.group.modern import target_assignment
from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
from minikafka.server.coordinators.group.modern.membership import begin_epoch

STEP_COUNT = 10


@pytest.fixture
def bench():
    made = Bench(group_consumer_assignment_interval_ms="0")
    made.add_topic("t", 2)
    return made


def start_exchange(bench, monkeypatch):
    """Start an assignment that writes one record in each step, and return its targets."""
    monkeypatch.setattr(target_assignment, "HEARTBEAT_EFFORT", 1)
    monkeypatch.setattr(target_assignment, "STEP_EFFORT", 1)
    exchanged = {"a": group(bench).targets["b"], "b": group(bench).targets["a"]}

    def assign(state, snapshot):
        yield 1
        return exchanged

    def start(decision, now):
        draft = GroupDraft(group(bench), decision)
        begin_epoch(bench.shard.state, draft)
        target_assignment.start(bench.shard.state, draft, assign, now)

    bench.decide(start)
    return exchanged


@pytest.mark.parametrize("refused_step", [None, *range(5)])
def test_no_partition_is_in_two_targets_after_any_step(bench, monkeypatch, refused_step):
    settle(ConsumerMember(bench, "a"), ConsumerMember(bench, "b"))
    exchanged = start_exchange(bench, monkeypatch)
    for step in range(STEP_COUNT):
        bench.refuses = step == refused_step
        bench.wait(target_assignment.STEP_INTERVAL_MS)
        targets = group(bench).targets.values()
        listed = [index for target in targets for indexes in target.values() for index in indexes]
        assert len(listed) == len(set(listed))
    if bench.refusal_count:
        assert bench.state()[0] == "Assigning"
    else:
        assert group(bench).targets == exchanged


def test_refused_join_does_not_abandon_an_earlier_assignment(bench, monkeypatch):
    settle(ConsumerMember(bench, "a"), ConsumerMember(bench, "b"))
    exchanged = start_exchange(bench, monkeypatch)
    bench.refuses = True
    ConsumerMember(bench, "c").beat()
    bench.refuses = False
    bench.wait(STEP_COUNT)
    assert (bench.refusal_count, group(bench).targets) == (1, exchanged)


def test_members_follow_the_previous_targets_during_the_computation(bench, monkeypatch):
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    settle(a)
    b.beat()
    start_exchange(bench, monkeypatch)
    settle(a, b)
    assert (len(a.partitions), len(b.partitions)) == (1, 1)
