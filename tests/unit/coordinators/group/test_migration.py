"""Tests of online migration between the classic and consumer (KIP-848) group protocols."""

from typing import Any

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember, settle
from unit.coordinators.group.classic_member import CLIENT, ClassicMember, leave

from minikafka.protocol.codec import encode
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.consumer_protocol_assignment import ConsumerProtocolAssignment
from minikafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from minikafka.server.coordinators.group import descriptions
from minikafka.server.coordinators.group.classic import joining
from minikafka.server.coordinators.group.modern import target_assignment

REBALANCE, ILLEGAL = ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.ILLEGAL_GENERATION
UNKNOWN, NOT_FOUND = ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND


def make_bench(policy: str = "bidirectional") -> Bench:
    made = Bench(
        group_consumer_migration_policy=policy,
        group_initial_rebalance_delay_ms="0",
        group_min_session_timeout_ms="1000",
    )
    made.add_topic("t", 4)
    made.add_topic("u", 2)
    made.configure("g", consumer_assignment_interval_ms=0)
    return made


@pytest.fixture
def bench() -> Bench:
    return make_bench()


def stable_classic(bench: Bench, **fields: Any) -> ClassicMember:
    """Create a classic group whose only member owns all partitions, and return that member."""
    member = ClassicMember(bench, **fields)
    member.join()
    member.sync({member.member_id: {"t": [0, 1, 2, 3]}})
    assert member.partitions == [0, 1, 2, 3]
    return member


def kind(bench: Bench) -> tuple[str, str]:
    ((found),) = descriptions.list_groups(bench.shard.state, (), ())
    return found.group_type, found.group_state


def follow(bench: Bench, new: list[ConsumerMember], old: list[ClassicMember]) -> None:
    """Send heartbeats until the members' assignments have converged."""
    for _ in range(8):
        for member in new:
            assert not isinstance(member.beat(), ErrorCode)
        for classic in old:
            classic.follow()


def test_first_consumer_protocol_member_upgrades_the_group(bench: Any) -> None:
    old, new = stable_classic(bench), ConsumerMember(bench, "n")
    assert new.beat().member_epoch > old.generation
    assert kind(bench) == ("consumer", "Reconciling")
    assert (old.beat(), old.sync()) == (REBALANCE, REBALANCE)
    assert old.join().leader == ""
    assert not old.sync().error_code
    assert old.partitions == [0, 1]
    follow(bench, [new], [old])
    assert (old.partitions, new.partitions, kind(bench)) == ([0, 1], [2, 3], ("consumer", "Stable"))


def test_upgrade_makes_waiting_classic_members_rejoin(bench: Any) -> None:
    old, new = ClassicMember(bench), ConsumerMember(bench, "n")
    other = ClassicMember(bench)
    old.join()
    assert other.join() is None  # The request waits for the first member to rejoin.
    assert new.beat().assignment is not None
    assert other.joined.error_code == REBALANCE
    other.join()
    other.sync()
    follow(bench, [new], [old, other])
    assert sorted(len(each.partitions) for each in (old, other, new)) == [1, 1, 2]


def reach_phase(bench: Bench, phase: str) -> tuple[ClassicMember, ClassicMember]:
    """Add a second member to a cooperative group whose first member still consumes everything."""
    old, other = stable_classic(bench), ClassicMember(bench)
    other.join()
    if phase != "joining":
        old.join()
    if phase == "interrupted":  # This clears the stored assignments.
        other.topics = ["t", "missing"]
        other.join()
    elif phase.startswith("revoking"):
        old.sync({old.member_id: {"t": [0]}})
        other.sync()
    if phase == "revoking, next round":
        other.topics = ["t", "missing"]
        other.join()
    elif phase == "revoking, reloaded":
        bench.restart(compacted=True)
    return old, other


@pytest.mark.parametrize(
    "phase",
    ["joining", "syncing", "interrupted", "revoking", "revoking, next round", "revoking, reloaded"],
)
def test_upgrade_waits_for_the_partitions_that_a_member_still_owns(bench: Any, phase: str) -> None:
    (old, other), new = reach_phase(bench, phase), ConsumerMember(bench, "n")
    new.beat()
    other.join()
    other.sync()
    follow(bench, [new], [other])
    assert (new.partitions, other.partitions) == ([], [])
    follow(bench, [new], [old, other])
    assert sorted(old.partitions + other.partitions + new.partitions) == [0, 1, 2, 3]
    assert (len(old.partitions), kind(bench)) == (2, ("consumer", "Stable"))


def test_upgrade_ignores_claims_to_assigned_or_missing_partitions(bench: Any) -> None:
    old, other, new = stable_classic(bench), ClassicMember(bench), ConsumerMember(bench, "n")
    other.owned = {"t": [-1, 0, 1, 2, 3, 4], "missing": [0]}
    other.join()
    new.beat()
    held = {each.member_id: each.assignment.topic_partitions for each in bench.describe().members}
    assert [each.partitions for each in held[old.member_id]] == [[0, 1, 2, 3]]
    assert held[other.member_id] == []


def test_classic_member_that_does_not_rejoin_is_removed(bench: Any) -> None:
    old, new = stable_classic(bench), ConsumerMember(bench, "n")
    new.beat()
    assert old.beat() == REBALANCE
    bench.wait(5_999)
    assert old.beat() == REBALANCE
    bench.wait(1)
    assert old.beat() == UNKNOWN
    settle(new)
    assert new.partitions == [0, 1, 2, 3]


def test_classic_member_that_never_syncs_is_removed(bench: Any) -> None:
    new, old = ConsumerMember(bench, "n"), ClassicMember(bench)
    new.beat()
    assert old.join().generation_id == 3
    settle(new)
    assert old.beat() == REBALANCE  # New partitions are available for it.
    bench.wait(6_000)
    assert old.beat() == UNKNOWN


def test_static_classic_member_is_replaced_immediately(bench: Any) -> None:
    old = stable_classic(bench, instance_id="i")
    new = ConsumerMember(bench, "n", instance_id="i")
    new.beat()
    assert (new.partitions, old.beat()) == ([0, 1, 2, 3], ErrorCode.FENCED_INSTANCE_ID)


def test_replaced_classic_member_cannot_join_again(bench: Any) -> None:
    old, new = stable_classic(bench, instance_id="i"), ConsumerMember(bench, "n", instance_id="i")
    new.beat()
    assert old.join().error_code == ErrorCode.FENCED_INSTANCE_ID
    settle(new)
    assert (new.partitions, kind(bench)) == ([0, 1, 2, 3], ("consumer", "Stable"))


def test_removed_static_classic_member_must_join_without_its_member_id(bench: Any) -> None:
    old, new = stable_classic(bench, instance_id="i"), ConsumerMember(bench, "n")
    new.beat()
    leave(bench, ("", "i"))
    assert old.join().error_code == UNKNOWN
    old.member_id = ""
    assert not old.join().error_code


@pytest.mark.parametrize("reloads", [False, True])
def test_replaced_consumer_member_is_fenced_by_the_classic_group(bench: Any, reloads: bool) -> None:
    old = ConsumerMember(bench, "n", instance_id="i")
    settle(old)
    ClassicMember(bench, instance_id="i").join()
    if reloads:
        bench.restart()
    assert (old.beat(), kind(bench)) == (ErrorCode.FENCED_INSTANCE_ID, ("classic", "Stable"))
    assert old.beat(instance_id="other") == NOT_FOUND


def test_group_is_downgraded_when_the_last_consumer_member_leaves(bench: Any) -> None:
    old, new = stable_classic(bench), ConsumerMember(bench, "n")
    follow(bench, [new], [old])
    late = ClassicMember(bench)
    late.join()
    late.sync()
    assert late.generation > old.generation
    new.beat(member_epoch=-1)
    assert kind(bench) == ("classic", "PreparingRebalance")
    generation = late.generation
    assert late.beat() == REBALANCE
    assert late.join() is None
    assert old.beat() == ILLEGAL  # Its generation is older than the group's.
    old.join()
    assert late.joined.generation_id == generation + 1
    assert late.joined.leader in (old.member_id, late.member_id)


def test_group_is_downgraded_when_the_last_consumer_member_times_out(bench: Any) -> None:
    old, new = stable_classic(bench), ConsumerMember(bench, "n")
    follow(bench, [new], [old])
    for _ in range(9):
        assert old.beat() == 0
        bench.wait(5_000)
    assert (kind(bench), old.beat()) == (("classic", "PreparingRebalance"), REBALANCE)


@pytest.mark.parametrize("returns_with_other_topics", [False, True])
def test_next_coordinator_resumes_the_rebalance_of_a_downgrade(
    bench: Any, returns_with_other_topics: bool
) -> None:
    old, new = stable_classic(bench), ConsumerMember(bench, "n", instance_id="i")
    back = ClassicMember(bench, ["u"], instance_id="i")
    follow(bench, [new], [old])
    new.beat(member_epoch=-2 if returns_with_other_topics else -1)
    if returns_with_other_topics:
        back.join()
    bench.restart()
    assert old.beat() == REBALANCE
    old.join()
    if returns_with_other_topics:
        back.join()
    old.sync({old.member_id: {"t": [0, 1, 2, 3]}})
    bench.restart()
    assert (old.partitions, old.beat(), kind(bench)) == ([0, 1, 2, 3], 0, ("classic", "Stable"))


def test_absent_static_member_delays_the_downgrade_until_its_session_ends(bench: Any) -> None:
    old, new = stable_classic(bench), ConsumerMember(bench, "n", instance_id="i")
    follow(bench, [new], [old])
    new.beat(member_epoch=-2)
    assert kind(bench) == ("consumer", "Reconciling")
    for _ in range(9):
        assert old.beat() == 0
        bench.wait(5_000)
    assert (kind(bench), old.beat()) == (("classic", "PreparingRebalance"), REBALANCE)


@pytest.mark.parametrize("version", [5, 9])
def test_static_member_can_return_with_the_classic_protocol(bench: Any, version: int) -> None:
    old, new = stable_classic(bench), ConsumerMember(bench, "n", instance_id="i")
    follow(bench, [new], [old])
    new.beat(member_epoch=-2)
    back = ClassicMember(bench, instance_id="i")
    assert back.join(version).generation_id == old.generation
    assert encode(back.joined, version)
    # An older leader computes an assignment, which must not replace the current one.
    assert not back.sync({back.member_id: {"t": [0, 1, 2, 3]}} if version < 9 else {}).error_code
    assert (back.partitions, old.beat()) == (new.partitions, 0)
    assert kind(bench) == ("classic", "Stable")
    # The new leader is the one that will notice added partitions, so it must know of its role.
    assert (back.joined.leader, back.joined.skip_assignment) == (back.member_id, version >= 9)
    assert len(back.joined.members) == 2
    bench.restart()
    assert (back.join(), old.beat()) == (None, REBALANCE)


def return_as_classic(bench: Bench) -> tuple[str, str]:
    """Let the static member return with the classic protocol, and return the group's kind."""
    ClassicMember(bench, instance_id="i").join()
    return kind(bench)


@pytest.mark.parametrize("reloads", [False, True])
@pytest.mark.parametrize("leaves_first", [False, True])
def test_downgrade_rebalances_the_partitions_of_a_member_that_left(
    bench: Any, leaves_first: bool, reloads: bool
) -> None:
    """In KAFKA-20273, the group became stable with half of its partitions."""
    static, other = ConsumerMember(bench, "s", instance_id="i"), ConsumerMember(bench, "o")
    settle(static, other)
    steps = [(static, -2), (other, -1)]
    for member, epoch in steps if leaves_first else reversed(steps):
        member.beat(member_epoch=epoch)
    if reloads:
        bench.restart()
    assert return_as_classic(bench) == ("classic", "PreparingRebalance")


def test_downgrade_rebalances_if_the_absent_member_has_a_new_target(bench: Any) -> None:
    old, static = stable_classic(bench), ConsumerMember(bench, "s", instance_id="i")
    static.beat()
    static.beat(member_epoch=-2)
    follow(bench, [], [old])
    assert (old.partitions, static.partitions) == ([0, 1], [])
    assert return_as_classic(bench) == ("classic", "PreparingRebalance")


@pytest.mark.parametrize("change", ["created", "recreated"])
def test_downgrade_rebalances_if_a_topic_changed_unnoticed(bench: Any, change: str) -> None:
    if change == "created":
        bench.remove_topic("t")
    static = ConsumerMember(bench, "s", instance_id="i")
    settle(static)
    static.beat(member_epoch=-2)
    if change == "recreated":
        bench.remove_topic("t")
    bench.wait(1)
    bench.add_topic("t", 6)
    assert return_as_classic(bench) == ("classic", "PreparingRebalance")


@pytest.mark.parametrize("pause_ms", range(0, 30, 3))
@pytest.mark.parametrize("is_static", [False, True])
def test_downgrade_during_a_paused_assignment_rebalances(
    bench: Any, monkeypatch: pytest.MonkeyPatch, is_static: bool, pause_ms: int
) -> None:
    old, new = stable_classic(bench), ConsumerMember(bench, "n", instance_id="i")
    other = ConsumerMember(bench, "o")
    follow(bench, [new, other], [old])
    monkeypatch.setattr(target_assignment, "HEARTBEAT_EFFORT", 1)
    monkeypatch.setattr(target_assignment, "STEP_EFFORT", 1)
    other.beat(member_epoch=-1)
    new.beat()
    assert kind(bench) == ("consumer", "Assigning")
    bench.wait(pause_ms)
    new.beat(member_epoch=-2 if is_static else -1)
    if is_static:
        return_as_classic(bench)
    bench.wait(500)
    assert kind(bench) == ("classic", "PreparingRebalance")
    bench.restart()
    assert kind(bench) == ("classic", "PreparingRebalance")


def test_classic_members_get_new_partitions_if_the_group_may_not_be_downgraded() -> None:
    bench = make_bench("upgrade")
    old, new = stable_classic(bench, topics=["t", "later"]), ConsumerMember(bench, "n")
    follow(bench, [new], [old])
    new.beat(member_epoch=-1)
    follow(bench, [], [old])
    bench.add_topic("later", 2)
    follow(bench, [], [old])
    assert old.owned == {"t": [0, 1, 2, 3], "later": [0, 1]}


def test_static_member_returning_with_other_topics_causes_a_rebalance(bench: Any) -> None:
    old, new = stable_classic(bench), ConsumerMember(bench, "n", instance_id="i")
    follow(bench, [new], [old])
    new.beat(member_epoch=-2)
    back = ClassicMember(bench, ["u"], instance_id="i")
    assert (back.join().generation_id, back.sync()) == (0, ILLEGAL)
    assert (kind(bench), old.beat()) == (("classic", "PreparingRebalance"), REBALANCE)
    back.join()
    old.join()
    assert back.joined.generation_id == old.joined.generation_id == old.generation


def test_downgraded_group_can_be_upgraded_again(bench: Any) -> None:
    old, new = stable_classic(bench), ConsumerMember(bench, "n")
    follow(bench, [new], [old])
    new.beat(member_epoch=-1)
    new.epoch = 0
    new.beat()
    assert kind(bench)[0] == "consumer"
    follow(bench, [new], [old])
    assert len(new.partitions) == len(old.partitions) == 2


@pytest.mark.parametrize("policy", ["bidirectional", "upgrade", "downgrade", "disabled"])
def test_migration_policy_controls_upgrade_and_downgrade(policy: str) -> None:
    upgrades, downgrades = policy[0] in "bu", policy in ("bidirectional", "downgrade")
    bench = make_bench(policy)
    old, new = stable_classic(bench), ConsumerMember(bench, "n")
    assert (new.beat() is NOT_FOUND) == (not upgrades)
    bench = make_bench(policy)
    new, old = ConsumerMember(bench, "n"), ClassicMember(bench)
    new.beat()
    if policy == "disabled":
        assert old.join().error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
        return
    assert not old.join().error_code
    follow(bench, [new], [old])
    new.beat(member_epoch=-1)
    assert kind(bench)[0] == ("classic" if downgrades else "consumer")
    if not downgrades:
        follow(bench, [], [old])
        assert old.partitions == [0, 1, 2, 3]


@pytest.mark.parametrize("policy", ["bidirectional", "disabled"])
def test_empty_group_adopts_the_protocol_of_the_next_member(policy: str) -> None:
    bench = make_bench(policy)
    old = stable_classic(bench)
    leave(bench, (old.member_id, None))
    new = ConsumerMember(bench, "n")
    new.beat()
    assert kind(bench) == ("consumer", "Stable")
    new.beat(member_epoch=-1)
    stable_classic(bench)
    assert kind(bench) == ("classic", "Stable")


def test_non_consumer_group_is_not_upgraded(bench: Any) -> None:
    connect = ClassicMember(bench, protocol_type="connect")
    connect.join()
    new = ConsumerMember(bench, "n")
    assert (new.beat(), new.beat(member_epoch=3)) == (NOT_FOUND, NOT_FOUND)


def test_classic_requests_with_a_consumer_member_id_are_rejected(bench: Any) -> None:
    new = ConsumerMember(bench, "n")
    new.beat()
    old = ClassicMember(bench)
    old.member_id, old.generation = "n", new.epoch
    assert (old.beat(), old.sync()) == (UNKNOWN, UNKNOWN)
    inconsistent = ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert ClassicMember(bench, protocol_type="connect").join().error_code == inconsistent


def test_administrators_can_remove_members(bench: Any) -> None:
    pod = ConsumerMember(bench, "p", instance_id="i")
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    settle(pod, a, b)
    fenced = ErrorCode.FENCED_INSTANCE_ID
    assert leave(bench, ("a", "i"), ("nobody", None)) == [
        ("a", "i", fenced),
        ("nobody", None, ErrorCode.UNKNOWN_MEMBER_ID),
    ]
    assert leave(bench, ("", "i")) == [("", "i", 0)]
    assert pod.beat() is UNKNOWN
    settle(a, b)
    assert len(a.partitions) == len(b.partitions) == 2
    assert leave(bench, ("a", None), ("b", None)) == [("a", None, 0), ("b", None, 0)]
    assert kind(bench) == ("consumer", "Empty")


@pytest.mark.parametrize("compacted", [False, True])
def test_group_can_be_reloaded_during_a_migration(bench: Any, compacted: bool) -> None:
    old, new = stable_classic(bench), ConsumerMember(bench, "n")
    new.beat()
    bench.restart(compacted=compacted)
    follow(bench, [new], [old])
    assert (old.partitions, new.partitions) == ([0, 1], [2, 3])
    new.beat(member_epoch=-1)
    bench.restart(compacted=compacted)
    assert kind(bench)[0] == "classic"
    assert old.join() is not None
    assert old.joined.leader == old.member_id


@pytest.mark.parametrize(
    "assignment", [b"\0\1" + encode(ConsumerProtocolAssignment(user_data=b"tasks"), 1), b"garbage"]
)
def test_group_with_its_own_assignor_is_not_upgraded(bench: Any, assignment: bytes) -> None:
    old = stable_classic(bench)
    bench.shard.state.groups["g"].members[old.member_id].assignment = assignment
    assert ConsumerMember(bench, "n").beat() == NOT_FOUND
    assert (old.beat(), kind(bench)) == (ErrorCode.NONE, ("classic", "Stable"))


def test_subscription_is_read_only_once_the_member_has_an_id(bench: Any) -> None:
    ConsumerMember(bench, "n").beat()

    def join(member_id: str) -> Any:
        request = JoinGroupRequest(
            group_id="g",
            member_id=member_id,
            session_timeout_ms=10_000,
            protocol_type="consumer",
            protocols=[JoinGroupRequestProtocol(name="range", metadata=b"")],
        )
        return bench.ask(lambda *rest: joining.join(bench.shard.state, request, CLIENT, *rest))

    first = join("")
    assert first.error_code == ErrorCode.MEMBER_ID_REQUIRED
    second = join(first.member_id)
    assert (second.error_code, second.member_id) == (ErrorCode.INCONSISTENT_GROUP_PROTOCOL, "")


@pytest.mark.parametrize(
    "assignment", [b"", b"\0\1" + encode(ConsumerProtocolAssignment(user_data=b""), 1)]
)
def test_empty_assignment_or_user_data_allows_the_upgrade(bench: Any, assignment: bytes) -> None:
    old = stable_classic(bench)
    bench.shard.state.groups["g"].members[old.member_id].assignment = assignment
    ConsumerMember(bench, "n").beat()
    assert kind(bench)[0] == "consumer"
