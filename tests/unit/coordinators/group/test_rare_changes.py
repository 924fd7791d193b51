"""Tests rare changes of subscriptions, and rare steps of a migration between group protocols."""

from types import SimpleNamespace

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember
from unit.coordinators.group.classic_member import ClassicMember
from unit.coordinators.group.test_migration import follow, kind, make_bench, stable_classic
from unit.coordinators.group.test_paused_assignments import group, settle

from minikafka.server.coordinators.group.consumer.topic_patterns import (
    REFRESH_INTERVAL_MS,
    search_if_due,
)
from minikafka.server.coordinators.group.modern import target_assignment


@pytest.fixture
def bench():
    return make_bench()


def test_member_gets_its_target_while_its_new_pattern_is_unresolved(bench):
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b", subscribed_topic_regex="t")
    settle(bench, a)
    settle(bench, b)
    settle(bench, a)
    assert (len(a.partitions), b.partitions) == (2, [])
    b.beat(subscribed_topic_regex="t|v")
    assert len(b.partitions) == 2


def test_change_to_another_known_pattern_starts_an_epoch(bench):
    a = ConsumerMember(bench, "a", subscribed_topic_regex="t")
    b = ConsumerMember(bench, "b", subscribed_topic_regex="t|v")
    for _ in range(2):
        settle(bench, a, b)
        bench.wait(REFRESH_INTERVAL_MS)
    epoch = group(bench).epoch
    b.beat(subscribed_topic_regex="t")
    assert group(bench).epoch == epoch + 1


def test_pattern_that_loses_its_last_topic_starts_an_epoch(bench):
    settle(
        bench, ConsumerMember(bench, "a", subscribed_topic_names=["t"], subscribed_topic_regex="t")
    )
    epoch, state = group(bench).epoch, bench.shard.state
    caller = SimpleNamespace(may=lambda *_: False, acl_generation=object())
    bench.wait(REFRESH_INTERVAL_MS)
    bench.decide(lambda _, now: search_if_due(state, group(bench), "t", caller, now))
    bench.wait(100)
    assert (group(bench).patterns["t"].topics, group(bench).epoch) == ([], epoch + 1)


def test_unsubscribing_during_a_paused_assignment_starts_only_one_epoch(bench, monkeypatch):
    monkeypatch.setattr(target_assignment, "HEARTBEAT_EFFORT", 1)
    monkeypatch.setattr(target_assignment, "STEP_EFFORT", 1)
    member = ConsumerMember(bench, "a", subscribed_topic_names=["t", "u"])
    member.beat()
    member.beat(subscribed_topic_names=["t"])
    bench.wait(100)
    assert bench.state() == ("Assigning", 3, 2)


def test_assignment_is_repeated_on_a_former_connection_after_a_refused_change(bench):
    member = ConsumerMember(bench, "a")
    for port in (1, 1, 2):
        member.beat(port=port)
    bench.refuses = True
    member.beat(port=2, rack_id="r")
    bench.refuses = False
    assert bench.refusal_count == 1
    assert member.beat(port=1).assignment is not None


def test_group_without_a_generation_is_upgraded_at_the_first_epoch():
    bench = Bench(group_initial_rebalance_delay_ms="3000")
    bench.add_topic("t", 2)
    assert ClassicMember(bench).join() is None
    assert ConsumerMember(bench, "n").beat().member_epoch == 2


def test_downgrade_rebalances_if_another_member_is_behind(bench):
    stable_classic(bench)
    static = ConsumerMember(bench, "s", instance_id="i", subscribed_topic_names=["u"])
    static.beat()
    assert static.partitions == [0, 1]
    static.beat(member_epoch=-2)
    ClassicMember(bench, ["u"], instance_id="i").join()
    assert kind(bench) == ("classic", "PreparingRebalance")


def test_static_classic_member_that_rejoins_does_not_replace_itself(bench):
    old, new = stable_classic(bench, instance_id="i"), ConsumerMember(bench, "n")
    follow(bench, [new], [old])
    written = len(bench.log)
    old.join()
    old.sync()
    assert (len(old.partitions), old.beat()) == (2, 0)
    assert all(value is not None for _, value in bench.log[written:])


def test_restart_of_a_static_classic_member_is_no_downgrade():
    bench = make_bench("upgrade")
    old, new = stable_classic(bench, instance_id="i"), ConsumerMember(bench, "n")
    follow(bench, [new], [old])
    new.beat(member_epoch=-1)
    follow(bench, [], [old])
    bench.settings = make_bench("bidirectional").settings
    bench.restart()
    back = ClassicMember(bench, instance_id="i")
    back.join()
    back.sync()
    assert (kind(bench), back.partitions) == (("consumer", "Stable"), [0, 1, 2, 3])


def test_classic_member_may_claim_partitions_of_a_deleted_topic(bench):
    ConsumerMember(bench, "n").beat()
    old = ClassicMember(bench)
    old.owned = {"deleted": [0]}
    assert not old.join().error_code
