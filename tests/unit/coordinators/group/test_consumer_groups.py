"""Tests that consumer groups (KIP-848) assign and reconcile partitions as Kafka 4.3 does."""

from typing import Any

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember, settle

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.consumer_group_heartbeat import TopicPartitions
from minikafka.regex.pattern import Pattern
from minikafka.server.coordinators.group.consumer import pattern_search


@pytest.fixture
def bench() -> Bench:
    """A bench with a topic `t` of four partitions and no assignment interval."""
    made = Bench()
    made.add_topic("t", 4)
    made.configure("g", consumer_assignment_interval_ms=0)
    return made


def test_first_member_gets_all_partitions(bench: Any) -> None:
    a = ConsumerMember(bench, "a")
    response = a.beat()
    assert (response.member_epoch, a.partitions) == (2, [0, 1, 2, 3])
    assert response.heartbeat_interval_ms == 5000
    assert a.beat().assignment is None
    assert bench.state() == ("Stable", 2, 2)


def test_empty_subscription_does_not_start_an_epoch(bench: Any) -> None:
    for name in ("a", "b"):
        response = ConsumerMember(bench, name, subscribed_topic_names=[]).beat()
        assert (response.member_epoch, response.assignment.topic_partitions) == (1, [])
    assert bench.state() == ("Stable", 1, 1)


def test_partitions_are_revoked_before_they_are_reassigned(bench: Any) -> None:
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    a.beat()
    assert (b.beat().member_epoch, b.partitions) == (3, [])
    response = a.beat(topic_partitions=None)
    assert (response.member_epoch, a.partitions) == (2, [0, 1])
    assert b.beat().assignment is None
    assert bench.state() == ("Reconciling", 3, 3)
    response = a.beat()  # This heartbeat confirms the revocation.
    assert (response.member_epoch, response.assignment) == (3, None)
    b.beat()
    assert b.partitions == [2, 3]
    assert bench.state() == ("Stable", 3, 3)


def test_assignment_interval_delays_the_next_assignment(bench: Any) -> None:
    bench.configure("g", consumer_assignment_interval_ms=1000)
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    a.beat()
    b.beat()
    assert bench.state() == ("Assigning", 3, 2)
    bench.wait(999)
    a.beat()
    assert bench.state()[0] == "Assigning"
    bench.wait(1)
    a.beat()
    assert bench.state() == ("Reconciling", 3, 3)


def test_member_that_does_not_revoke_in_time_is_removed(bench: Any) -> None:
    a, b = ConsumerMember(bench, "a", rebalance_timeout_ms=3000), ConsumerMember(bench, "b")
    a.beat()
    b.beat()
    a.beat(topic_partitions=None)
    for _ in range(6):
        bench.wait(499)
        assert a.beat(topic_partitions=None).member_epoch == 2
    bench.wait(6)
    assert a.beat() is ErrorCode.UNKNOWN_MEMBER_ID
    b.beat()
    assert b.partitions == [0, 1, 2, 3]


def test_member_that_revokes_in_time_stays(bench: Any) -> None:
    a, b = ConsumerMember(bench, "a", rebalance_timeout_ms=2000), ConsumerMember(bench, "b")
    a.beat()
    settle(b, a)
    bench.wait(5000)
    assert (a.beat().member_epoch, a.partitions, b.partitions) == (3, [0, 1], [2, 3])


def test_member_is_removed_after_its_session_timeout(bench: Any) -> None:
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    settle(a, b)
    bench.wait(44_999)
    b.beat()
    bench.wait(1)
    settle(b)
    assert b.partitions == [0, 1, 2, 3]


def test_failed_removal_of_a_member_is_retried(bench: Any) -> None:
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    settle(a, b)
    bench.wait(40_000)
    b.beat()
    bench.refuses = True
    bench.wait(5_500)
    bench.refuses = False
    assert len(bench.describe().members) == 2
    bench.wait(500)
    assert len(bench.describe().members) == 1


def test_rejoining_releases_the_partitions_being_revoked(bench: Any) -> None:
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    a.beat()
    b.beat()
    a.beat(topic_partitions=None)  # The response revokes two partitions.
    response = a.beat(member_epoch=0)
    assert (response.member_epoch, a.partitions) == (3, [0, 1])
    b.beat()
    assert b.partitions == [2, 3]


def test_previous_epoch_is_accepted_after_a_lost_response(bench: Any) -> None:
    a = ConsumerMember(bench, "a")
    owned = a.beat().assignment.topic_partitions
    a.beat(subscribed_topic_names=["t", "absent"])
    assert a.epoch == 3
    response = a.beat(member_epoch=2, topic_partitions=owned)
    assert (response.member_epoch, response.assignment is not None) == (3, True)
    assert a.beat(member_epoch=2, topic_partitions=None) is ErrorCode.FENCED_MEMBER_EPOCH
    assert a.beat(member_epoch=1, topic_partitions=owned) is ErrorCode.FENCED_MEMBER_EPOCH
    assert a.beat(member_epoch=4) is ErrorCode.FENCED_MEMBER_EPOCH
    full = {"rebalance_timeout_ms": 10_000, "subscribed_topic_names": ["t"]}
    response = a.beat(**full, topic_partitions=owned)
    assert response.assignment.topic_partitions == owned


def test_assignment_follows_created_and_deleted_topics(bench: Any) -> None:
    a = ConsumerMember(bench, "a", subscribed_topic_names=["t", "u"])
    settle(a)
    u = bench.add_topic("u", 2)
    assert (a.beat().member_epoch, a.owned[u]) == (3, [0, 1])
    bench.remove_topic("t")
    settle(a)
    assert a.owned == {u: [0, 1]}
    bench.remove_topic("u")
    bench.now_ms += 1
    recreated = bench.add_topic("u", 1)
    settle(a)
    assert (a.owned, recreated != u) == ({recreated: [0]}, True)


def test_leaving_member_releases_its_partitions(bench: Any) -> None:
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    settle(a, b)
    response = a.beat(member_epoch=-1)
    assert (response.member_epoch, response.heartbeat_interval_ms) == (-1, 0)
    b.beat()
    assert b.partitions == [0, 1, 2, 3]
    a.epoch = 3
    assert a.beat() is ErrorCode.UNKNOWN_MEMBER_ID
    b.beat(member_epoch=-1)
    assert bench.state()[0] == "Empty"


@pytest.mark.parametrize("compacted", [False, True])
def test_group_is_unchanged_after_reloading(bench: Any, compacted: bool) -> None:
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b", instance_id="i")
    a.beat()
    b.beat()
    a.beat(topic_partitions=None)  # The response revokes two partitions.
    before = bench.describe()
    bench.restart(compacted=compacted)
    after = bench.describe()
    before.members.sort(key=lambda member: member.member_id)
    after.members.sort(key=lambda member: member.member_id)
    assert after == before
    a.unsaid = None
    assert a.beat().assignment is None  # The assignment is not sent again.
    bench.wait(10_000)
    assert a.beat() is ErrorCode.UNKNOWN_MEMBER_ID
    b.beat()
    assert b.partitions == [0, 1, 2, 3]


# -- patterns -------------------------------------------------------------------------------------


def test_a_pattern_is_matched_against_whole_names(bench: Any) -> None:
    wanted = bench.add_topic("in1", 2)
    bench.add_topic("xin1", 1)
    bench.add_topic("in1x", 1)
    a = ConsumerMember(bench, "a", subscribed_topic_regex="in[0-9]")
    response = a.beat()
    assert (response.member_epoch, response.assignment.topic_partitions) == (1, [])
    bench.wait(10)
    assert (a.beat().member_epoch, a.owned) == (2, {wanted: [0, 1]})
    described = bench.describe().members[0]
    assert (described.subscribed_topic_names, described.subscribed_topic_regex) == ([], "in[0-9]")


def test_names_and_a_pattern_are_a_union(bench: Any) -> None:
    t, u = bench.image.topics["t"].topic_id, bench.add_topic("u", 1)
    both = {"subscribed_topic_names": ["t"], "subscribed_topic_regex": "u.*"}
    a = ConsumerMember(bench, "a", **both)
    a.beat()
    bench.wait(10)
    settle(a)
    assert a.owned == {t: [0, 1, 2, 3], u: [0]}
    a.beat(subscribed_topic_regex="")
    settle(a)
    assert a.owned == {t: [0, 1, 2, 3]}


def test_joining_with_a_resolved_pattern_starts_an_epoch(bench: Any) -> None:
    a, b = (ConsumerMember(bench, name, subscribed_topic_regex="t") for name in "ab")
    a.beat()
    bench.wait(10)
    a.beat()
    assert b.beat().member_epoch == 3
    settle(a, b)
    assert (a.partitions, b.partitions) == ([0, 1], [2, 3])


def test_patterns_are_refreshed_at_most_every_ten_seconds(bench: Any) -> None:
    a = ConsumerMember(bench, "a", subscribed_topic_regex="t.*")
    a.beat()
    bench.wait(10)
    a.beat()
    t2 = bench.add_topic("t2", 1)
    bench.wait(9_900)
    a.beat()
    bench.wait(50)
    a.beat()
    assert t2 not in a.owned
    bench.wait(50)
    a.beat()
    bench.wait(10)
    a.beat()
    assert t2 in a.owned
    bench.remove_topic("t2")
    settle(a)
    assert t2 not in a.owned


def test_leader_change_does_not_refresh_patterns(bench: Any) -> None:
    a = ConsumerMember(bench, "a", subscribed_topic_regex="t")
    a.beat()
    bench.wait(10)
    for _ in range(2):  # The second search finds nothing new.
        bench.wait(10_000)
        a.beat()
        bench.wait(10)
    search = bench.shard.state.searches["g"]
    bench.shard.on_topics_changed(["t"])
    bench.wait(10_000)
    a.beat()
    assert bench.shard.state.searches["g"] is search


@pytest.mark.parametrize("pattern", ["(?=a)", "(a", r"(a)\1", "[" + "a" * 9000 + "]"])
def test_invalid_patterns_are_rejected(bench: Any, pattern: str) -> None:
    a = ConsumerMember(bench, "a", subscribed_topic_regex=pattern)
    assert a.beat() is ErrorCode.INVALID_REGULAR_EXPRESSION


def test_large_pattern_is_resolved_in_several_steps(bench: Any) -> None:
    bench.add_topic("a" * 200, 1)
    a = ConsumerMember(bench, "a", subscribed_topic_regex="(a?){200}(a|aa){100}")
    a.beat()
    bench.wait(5)
    assert a.beat().member_epoch == 1
    bench.wait(1000)
    assert (a.beat().member_epoch, len(a.owned)) == (2, 1)


def many_names(count: int) -> str:
    return "|".join(rf"(^dbserver1\.inventory\.table_{number:04})" for number in range(count))


@pytest.mark.parametrize(
    "pattern", [many_names(227), "dbserver1.inventory.table_0042|".ljust(8192)]
)
def test_longest_pattern_is_resolved_in_steps(bench: Any, pattern: str) -> None:
    wanted = bench.add_topic("dbserver1.inventory.table_0042", 1)
    a = ConsumerMember(bench, "a", subscribed_topic_regex=pattern)
    a.beat()
    bench.wait(5)
    assert a.beat().member_epoch == 1
    bench.wait(1000)
    settle(a)
    assert a.owned == {wanted: [0]}


def test_few_large_patterns_are_in_memory_at_once(bench: Any) -> None:
    members = [
        ConsumerMember(bench, "a", f"g{number}", subscribed_topic_regex="t|" + "x{999}" * 10)
        for number in range(6)
    ]
    for member in members:
        member.beat()
    bench.wait(2)
    assert len(bench.shard.state.running_patterns) == 4
    bench.wait(1000)
    settle(*members)
    assert all(member.partitions for member in members)


def test_small_patterns_do_not_keep_a_large_one_waiting(bench: Any) -> None:
    bench.shard.state.running_patterns.update(Pattern("small") for _ in range(50))
    a = ConsumerMember(bench, "a", subscribed_topic_regex=many_names(200) + "|t")
    a.beat()
    bench.wait(1000)
    settle(a)
    assert a.partitions == [0, 1, 2, 3]


def test_freeing_a_coordinator_ends_its_searches(bench: Any) -> None:
    ConsumerMember(bench, "a", subscribed_topic_regex=many_names(200)).beat()
    bench.wait(2)
    assert bench.shard.state.running_patterns
    for table in bench.shard.tables():
        table.clear()
    assert not bench.shard.state.running_patterns


def test_stored_pattern_that_is_too_large_keeps_its_topics_and_spares_the_others(
    bench: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    a = ConsumerMember(bench, "a", subscribed_topic_regex=many_names(300) + "|t")
    with monkeypatch.context() as like_kafka:
        like_kafka.setattr(pattern_search, "_LENGTH_MAX", 32_767)
        like_kafka.setattr(pattern_search, "_INSTRUCTIONS_MAX", 32_767)
        a.beat()
        bench.wait(1000)
        settle(a)
    bench.restart()
    new = bench.add_topic("u", 1)
    b = ConsumerMember(bench, "b", subscribed_topic_regex="u")
    b.beat()
    bench.wait(1000)
    settle(a, b)
    assert (a.partitions, b.owned) == ([0, 1, 2, 3], {new: [0]})


def test_pattern_is_deleted_when_its_last_member_leaves(bench: Any) -> None:
    a = ConsumerMember(bench, "a", subscribed_topic_regex="t")
    a.beat()
    bench.wait(10)
    a.beat()
    a.beat(member_epoch=-1)
    assert not bench.shard.state.modern_groups["g"].patterns


# -- static members -------------------------------------------------------------------------------


def test_static_member_keeps_its_partitions_across_a_restart(bench: Any) -> None:
    pod, other = ConsumerMember(bench, "p", instance_id="i"), ConsumerMember(bench, "o")
    settle(pod, other)
    second = ConsumerMember(bench, "q", instance_id="i")
    assert second.beat() is ErrorCode.UNRELEASED_INSTANCE_ID
    epoch, had = pod.epoch, pod.owned
    response = pod.beat(member_epoch=-2)
    assert (response.member_epoch, response.heartbeat_interval_ms) == (-2, 0)
    assert [each.member_epoch for each in bench.describe().members if each.instance_id] == [-2]
    assert (bench.state()[0], other.beat().assignment) == ("Reconciling", None)
    assert pod.beat(member_epoch=epoch) is ErrorCode.FENCED_MEMBER_EPOCH
    assert (second.beat().member_epoch, second.owned) == (epoch, had)
    assert (bench.state(), other.beat().assignment) == (("Stable", epoch, epoch), None)
    assert pod.beat(member_epoch=epoch) is ErrorCode.FENCED_INSTANCE_ID


def test_static_member_that_returns_without_a_rack_has_none(bench: Any) -> None:
    pod = ConsumerMember(bench, "p", instance_id="i", rack_id="r1")
    settle(pod)
    assert [each.rack_id for each in bench.describe().members] == ["r1"]
    pod.beat(member_epoch=-2)
    ConsumerMember(bench, "q", instance_id="i").beat()
    assert [each.rack_id for each in bench.describe().members] == [None]


def test_static_member_that_does_not_return_is_removed(bench: Any) -> None:
    """The session timeout counts from the last heartbeat before the member left temporarily."""
    pod, other = ConsumerMember(bench, "p", instance_id="i"), ConsumerMember(bench, "o")
    settle(pod, other)
    bench.wait(30_000)
    other.beat()
    pod.beat(member_epoch=-2)
    bench.wait(14_999)
    other.beat()
    assert len(other.partitions) == 2
    bench.wait(1)
    other.beat()
    assert len(other.partitions) == 4


def test_returning_static_member_can_join_a_full_group() -> None:
    bench = Bench(group_consumer_max_size="2")
    bench.add_topic("t", 2)
    pod, other = ConsumerMember(bench, "p", instance_id="i"), ConsumerMember(bench, "o")
    settle(pod, other)
    assert ConsumerMember(bench, "x").beat() is ErrorCode.GROUP_MAX_SIZE_REACHED
    other.beat(member_epoch=0)
    pod.beat(member_epoch=-2)
    assert not isinstance(ConsumerMember(bench, "q", instance_id="i").beat(), ErrorCode)
    assert len(bench.describe().members) == 2


# -- assignors and configs ------------------------------------------------------------------------


def test_majority_of_members_chooses_the_assignor(bench: Any) -> None:
    members = [ConsumerMember(bench, f"r{n}", server_assignor="range") for n in range(2)]
    settle(*members)
    assert bench.describe().assignor_name == "range"
    members += [ConsumerMember(bench, f"u{n}", server_assignor="uniform") for n in range(3)]
    members.append(ConsumerMember(bench, "any"))
    settle(*members)
    assert bench.describe().assignor_name == "uniform"


def test_members_get_partitions_in_their_rack(bench: Any) -> None:
    near = bench.add_topic("n", 4, racks={0: "r2", 1: "r1", 2: "r2", 3: "r1"})
    bench.configure("g", consumer_assignment_interval_ms=1000)
    reads_it = {"subscribed_topic_names": ["n"]}
    first = ConsumerMember(bench, "x", **reads_it)
    first.beat()
    a, b = (ConsumerMember(bench, rack, rack_id=rack, **reads_it) for rack in ("r1", "r2"))
    settle(a, b)
    first.beat(member_epoch=-1)
    bench.wait(1000)  # Both members are assigned in the same step.
    settle(a, b)
    assert (a.owned, b.owned) == ({near: [1, 3]}, {near: [0, 2]})


def test_group_configs_override_broker_settings(bench: Any) -> None:
    a, other = ConsumerMember(bench, "a"), ConsumerMember(bench, "o", group="h")
    a.beat()
    bench.configure("g", consumer_heartbeat_interval_ms=7000, consumer_session_timeout_ms=50_000)
    assert (a.beat().heartbeat_interval_ms, other.beat().heartbeat_interval_ms) == (7000, 5000)
    bench.wait(49_999)
    assert not isinstance(a.beat(), ErrorCode)
    bench.configure("g", consumer_heartbeat_interval_ms=None)
    assert a.beat().heartbeat_interval_ms == 5000
    # A config outside the broker's current limits is clamped to them.
    bench.configure("g", consumer_heartbeat_interval_ms=99_000)
    assert a.beat().heartbeat_interval_ms == 15_000


def test_delayed_duplicate_heartbeat_does_not_release_partitions(bench: Any) -> None:
    a, b, c = (ConsumerMember(bench, name) for name in "abc")
    settle(a, b)
    owned = [TopicPartitions(topic_id=key, partitions=each) for key, each in a.owned.items()]
    duplicate = {"member_epoch": a.epoch, "topic_partitions": owned}
    b.beat(member_epoch=-1)
    a.beat(**duplicate)
    assert a.partitions == [0, 1, 2, 3]
    c.beat()
    unread = ConsumerMember(bench, "a")  # This response goes to a connection that `a` has closed.
    unread.beat(**duplicate)
    c.beat()
    assert c.partitions == []
    assert (unread.epoch, unread.partitions) == (a.epoch, a.partitions)
    settle(a, c)
    assert (a.partitions, c.partitions) == ([0, 1], [2, 3])


def test_partitions_are_described_under_their_owner_until_revoked(bench: Any) -> None:
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    a.beat()
    b.beat()
    for held in ([0, 1, 2, 3], [0, 1]):
        a.beat()
        assert bench.describe().members[0].assignment.topic_partitions[0].partitions == held


def test_assignor_changes_when_most_static_members_have_restarted_with_it(bench: Any) -> None:
    members = [ConsumerMember(bench, n, instance_id=n, server_assignor="uniform") for n in "cba"]
    settle(*members)
    epoch = members[0].epoch
    for position, name in enumerate("cba"):
        members[position].beat(member_epoch=-2)
        members[position] = ConsumerMember(
            bench, name * 2, instance_id=name, server_assignor="range"
        )
        settle(*members)
        assert members[0].epoch == epoch + (position > 0)
    assert [each.partitions for each in members] == [[3], [2], [0, 1]]


def test_pattern_without_topics_starts_an_epoch_only_to_free_partitions(bench: Any) -> None:
    idle = ConsumerMember(bench, "idle", subscribed_topic_regex="x.*")
    idle.beat()
    bench.wait(100)
    assert idle.beat().member_epoch == 1
    a, b = (ConsumerMember(bench, name, subscribed_topic_regex="t.*") for name in "ab")
    a.beat()
    bench.wait(100)
    settle(a, b)
    a.beat(subscribed_topic_regex="y.*")
    bench.wait(100)
    settle(a, b)
    assert (a.partitions, b.partitions) == ([], [0, 1, 2, 3])
