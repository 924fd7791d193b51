"""Tests the limits, retries and timeouts of classic groups. Transcripts show the usual cases."""

from collections.abc import Sequence
from contextlib import suppress
from itertools import count
from typing import Any

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember, Waiter
from unit.coordinators.group.classic_member import leave

from minikafka.protocol.codec import encode
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.consumer_protocol_subscription import ConsumerProtocolSubscription
from minikafka.protocol.messages.heartbeat import HeartbeatRequest
from minikafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from minikafka.protocol.messages.leave_group import LeaveGroupRequest
from minikafka.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment
from minikafka.server.coordinators.group import descriptions
from minikafka.server.coordinators.group.classic import joining, membership, syncing
from minikafka.server.coordinators.group.classic.group import ClassicGroup
from minikafka.server.coordinators.group.classic.joining import NEW_MEMBER_JOIN_TIMEOUT_MS
from minikafka.server.coordinators.group.classic.member import Client

OK, UNKNOWN = ErrorCode.NONE, ErrorCode.UNKNOWN_MEMBER_ID
REBALANCE, FULL = ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.GROUP_MAX_SIZE_REACHED
INCONSISTENT, FENCED = ErrorCode.INCONSISTENT_GROUP_PROTOCOL, ErrorCode.FENCED_INSTANCE_ID
SESSION_MS, REBALANCE_MS = 10_000, 30_000
SUBSCRIPTION = b"\0\1" + encode(ConsumerProtocolSubscription(topics=["t"]), 1)


class Call(Waiter):
    @property
    def code(self) -> int | None:
        """The response's error code, or None while the request is waiting."""
        if isinstance(self.response, KafkaError):
            return self.response.code
        return None if self.response is None else self.response.error_code


class Group(Bench):
    """Sends single requests to the group `g`, whose first rebalance has no delay by default."""

    def __init__(self, **settings: str) -> None:
        super().__init__(**{"group_initial_rebalance_delay_ms": "0"} | settings)

    def send(self, handler: Any, *arguments: Any) -> Call:
        call = Call()
        if error := self.decide(
            lambda decision, now: handler(self.shard.state, *arguments, call, decision, now)
        ):
            call.answer(error)
        return call

    def join(
        self,
        member_id: str = "",
        names: Sequence[str] = ("range",),
        version: int = 3,
        **fields: Any,
    ) -> Call:
        """Send JoinGroup, by default in a version that needs no member id."""
        defaults = {
            "session_timeout_ms": SESSION_MS,
            "rebalance_timeout_ms": REBALANCE_MS,
            "protocol_type": "consumer",
            "protocols": [JoinGroupRequestProtocol(name=n, metadata=SUBSCRIPTION) for n in names],
        }
        request = JoinGroupRequest(group_id="g", member_id=member_id, **defaults | fields)
        return self.send(joining.join, request, Client("c", "/192.0.2.1", version))

    def sync(self, member_id: str, generation: int, **fields: Any) -> Call:
        request = SyncGroupRequest(
            group_id="g", member_id=member_id, generation_id=generation, **fields
        )
        return self.send(syncing.sync, request, 4)

    def beat(self, member_id: str, generation: int) -> int | None:
        request = HeartbeatRequest(group_id="g", member_id=member_id, generation_id=generation)
        return self.send(membership.heartbeat, request).code

    def wait_beating(self, ms: int, generation: int, *member_ids: str) -> None:
        for _ in range(ms // 5000):
            for member_id in member_ids:
                self.beat(member_id, generation)
            self.wait(5000)

    def two_joined(self, **fields: Any) -> tuple[str, str]:
        """Return the leader and the follower of generation 2. `fields` apply to the follower."""
        leader = self.join().response.member_id
        follower = self.join(**fields)
        self.join(leader)
        return leader, follower.response.member_id

    def two_stable(self, **fields: Any) -> tuple[str, str]:
        member_ids = self.two_joined(**fields)
        assert [self.sync(member_id, 2).code for member_id in member_ids] == [OK, OK]
        return member_ids

    @property
    def shown(self) -> tuple[str, list[str]]:
        """The state and the member ids in DescribeGroups."""
        described = descriptions.describe(self.shard.state, "g", 5)
        return described.group_state, [member.member_id for member in described.members]


@pytest.fixture
def group() -> Group:
    return Group()


# -- JoinGroup ------------------------------------------------------------------------------------


def test_invalid_join_creates_no_group(group: Group) -> None:
    for timeout_ms in (5999, 1_800_001):
        assert group.join(session_timeout_ms=timeout_ms).code == ErrorCode.INVALID_SESSION_TIMEOUT
    assert group.join("other").code == UNKNOWN
    assert group.shown == ("Dead", [])


def test_member_must_have_the_protocol_type_of_the_group(group: Group) -> None:
    group.join()
    assert group.join(protocol_type="connect").code == INCONSISTENT


def test_full_group_accepts_only_its_members() -> None:
    group = Group(group_max_size="2")
    leader, follower = group.two_stable()
    assert group.join().code == FULL
    assert group.join(leader).code is None
    assert group.join(follower).code == OK


def test_rebalancing_group_is_full_when_enough_members_have_joined() -> None:
    group = Group(group_max_size="2")
    leader, follower = group.two_stable()
    group.join(leader)
    assert group.join().code is None
    assert (waiting := group.join(leader)).code is None
    assert group.join(follower).code == FULL
    assert follower not in group.shown[1]
    assert waiting.code == OK, "the others wait for the refused member"


def test_repeated_join_starts_no_rebalance(group: Group) -> None:
    leader, follower = group.two_joined()
    assert group.join(leader).response.generation_id == 2
    group.sync(leader, 2)
    assert group.join(follower).response.generation_id == 2
    assert group.shown[0] == "Stable"


@pytest.mark.parametrize("is_leader", [False, True])
def test_leader_or_changed_member_starts_a_rebalance(group: Group, is_leader: bool) -> None:
    leader, follower = group.two_stable()
    call = group.join(leader) if is_leader else group.join(follower, ["range", "sticky"])
    assert (call.code, group.shown[0]) == (None, "PreparingRebalance")


def test_second_join_of_a_member_supersedes_its_first(group: Group) -> None:
    leader, follower = group.two_stable()
    first, again = group.join(leader), group.join(leader)
    assert (first.code, again.code) == (ErrorCode.NOT_COORDINATOR, None)
    assert (group.join(follower).code, again.code) == (OK, OK)


@pytest.mark.parametrize("end", ["joins", "leaves", "expires"])
def test_rebalance_waits_for_a_client_that_was_given_a_member_id(group: Group, end: str) -> None:
    leader = group.join().response.member_id
    group.sync(leader, 1)
    promised = group.join(version=4).response.member_id
    call = group.join(leader)
    assert call.code is None
    if end == "joins":
        group.join(promised, version=4)
    elif end == "leaves":
        assert leave(group, (promised, None)) == [(promised, None, OK)]
    else:
        group.wait(SESSION_MS)
    assert call.code == OK


def test_unused_member_id_starts_no_rebalance(group: Group) -> None:
    member_ids = group.two_stable()
    promised = group.join(version=4).response.member_id
    group.wait_beating(SESSION_MS, 2, *member_ids)
    assert group.shown[0] == "Stable"
    assert group.join(promised, version=4).code == UNKNOWN


def test_group_lasts_until_its_first_member_uses_its_id(group: Group) -> None:
    promised = group.join(version=4).response.member_id
    group.decide(group.shard.remove_expired)
    assert group.join(promised, version=4).code == OK


def test_new_members_extend_the_first_rebalance_up_to_its_timeout() -> None:
    group = Group(group_initial_rebalance_delay_ms="3000")
    first = group.join(rebalance_timeout_ms=7000)
    for wait_ms in (3000, 3000, 999):
        group.join(rebalance_timeout_ms=7000)
        group.wait(wait_ms)
    assert first.code is None
    group.wait(1)
    assert first.code == OK


def test_version_0_waits_for_the_session_timeout(group: Group) -> None:
    silent = group.join(version=0, rebalance_timeout_ms=-1).response.member_id
    group.sync(silent, 1)
    call = group.join(version=0, rebalance_timeout_ms=-1)
    group.wait(SESSION_MS - 1)
    assert call.code is None


# -- static members -------------------------------------------------------------------------------


def test_restart_fences_the_waiting_request_of_the_former_process(group: Group) -> None:
    _, static = group.two_joined(group_instance_id="i")
    syncing = group.sync(static, 2)
    joining = group.join(group_instance_id="i")
    group.join(group_instance_id="i")
    assert (syncing.code, joining.code) == (FENCED, FENCED)


def test_restart_with_another_protocol_starts_a_new_generation(group: Group) -> None:
    first = group.join(names=["range", "sticky"], group_instance_id="i").response
    group.sync(first.member_id, 1)
    second = group.join(names=["sticky"], group_instance_id="i").response
    assert (second.generation_id, second.protocol_name) == (2, "sticky")


def test_restarted_member_must_still_ask_for_its_assignment(group: Group) -> None:
    leader, _ = group.two_joined(group_instance_id="i")
    group.sync(leader, 2)
    restarted = group.join(group_instance_id="i").response.member_id
    group.wait_beating(REBALANCE_MS, 2, leader, restarted)
    assert group.shown == ("PreparingRebalance", [leader])


def test_instance_id_is_free_after_its_member_has_left(group: Group) -> None:
    leader, static = group.two_stable(group_instance_id="i")
    leave(group, (static, "i"))
    assert leave(group, (leader, "i")) == [(leader, "i", UNKNOWN)]
    group.join(group_instance_id="i")
    assert len(group.shown[1]) == 2


def test_absent_static_leader_is_replaced_but_stays_a_member(group: Group) -> None:
    static = group.join(group_instance_id="i", session_timeout_ms=100_000).response.member_id
    group.sync(static, 1)
    call = group.join()
    group.wait(REBALANCE_MS)
    assert call.response.leader == call.response.member_id
    assert static in group.shown[1]


def test_no_generation_begins_with_only_absent_static_members(group: Group) -> None:
    leader, static = group.two_stable(group_instance_id="i", session_timeout_ms=100_000)
    leave(group, (leader, None))
    group.wait(REBALANCE_MS)
    assert group.shown == ("PreparingRebalance", [static])


# -- SyncGroup ------------------------------------------------------------------------------------


@pytest.mark.parametrize("is_consumer_group", [False, True])
def test_sync_must_name_the_generation_and_its_protocol(
    group: Group, is_consumer_group: bool
) -> None:
    if is_consumer_group:
        ConsumerMember(group, "new").beat()
    joined = group.join().response
    member = joined.member_id, joined.generation_id
    assert group.sync(*member, protocol_type="connect").code == INCONSISTENT
    assert group.sync(*member, protocol_name="sticky").code == INCONSISTENT
    assert group.sync(joined.member_id, 77).code == ErrorCode.ILLEGAL_GENERATION
    assert group.sync(*member, protocol_type="consumer", protocol_name="range").code == OK


def test_second_sync_of_a_member_supersedes_its_first(group: Group) -> None:
    leader, follower = group.two_joined()
    first, again = group.sync(follower, 2), group.sync(follower, 2)
    assert (first.code, again.code) == (ErrorCode.NOT_COORDINATOR, None)
    assert (group.sync(leader, 2).code, again.code) == (OK, OK)


def test_new_rebalance_fails_earlier_and_later_syncs(group: Group) -> None:
    leader, follower = group.two_joined()
    waiting = group.sync(follower, 2)
    group.join()
    assert (waiting.code, group.sync(leader, 2).code) == (REBALANCE, REBALANCE)


def test_leader_that_sends_no_assignment_is_removed(group: Group) -> None:
    leader, follower = group.two_joined()
    waiting = group.sync(follower, 2)
    group.wait_beating(REBALANCE_MS, 2, leader)
    assert (waiting.code, group.shown[1]) == (REBALANCE, [follower])


def test_assignments_are_described_only_for_a_stable_group(group: Group) -> None:
    def assignments() -> list[bytes]:
        members = descriptions.describe(group.shard.state, "g", 5).members
        return [member.member_assignment for member in members]

    leader = group.join().response.member_id
    group.sync(
        leader, 1, assignments=[SyncGroupRequestAssignment(member_id=leader, assignment=b"all")]
    )
    assert assignments() == [b"all"]
    group.join()
    assert (group.shown[0], assignments()) == ("PreparingRebalance", [b"", b""])
    group.join(leader)
    assert (group.shown[0], assignments()) == ("CompletingRebalance", [b"", b""])


def test_protocol_is_described_only_for_a_stable_group(group: Group) -> None:
    leader = group.join().response.member_id
    assert descriptions.describe(group.shard.state, "g", 5).protocol_data == ""
    group.sync(leader, 1)
    assert descriptions.describe(group.shard.state, "g", 5).protocol_data == "range"


# -- leaving and timeouts -------------------------------------------------------------------------


def test_rejected_leave_starts_no_rebalance(group: Group) -> None:
    assert leave(group, ("a", None)) == [("a", None, UNKNOWN)]
    leader, _ = group.two_stable(group_instance_id="i")
    results = leave(group, (leader, "i"), (leader, "other"), ("other", None), ("", "other"))
    assert [code for _, _, code in results] == [FENCED, UNKNOWN, UNKNOWN, UNKNOWN]
    assert group.shown[0] == "Stable"


def test_old_versions_leave_with_one_member_id(group: Group) -> None:
    leader, follower = group.two_stable()
    request = LeaveGroupRequest(group_id="g", member_id=follower)
    assert [group.send(membership.leave, request, 2).code for _ in range(2)] == [OK, UNKNOWN]
    assert group.shown[1] == [leader]


def test_removal_fails_the_waiting_request_of_a_member(group: Group) -> None:
    leader, follower = group.two_joined()
    syncing = group.sync(follower, 2)
    leave(group, (follower, None))
    joining = group.join()
    leave(group, (group.shown[1][-1], None))
    assert (syncing.code, joining.code) == (UNKNOWN, UNKNOWN)
    assert group.join(leader).code == OK


def test_session_does_not_expire_while_its_member_waits_for_the_others(group: Group) -> None:
    leader, follower = group.two_stable()
    call = group.join(leader)
    group.wait_beating(2 * SESSION_MS, 2, follower)
    group.join(follower)
    assert call.code == OK


def test_new_member_does_not_wait_forever(group: Group) -> None:
    slow = group.join(rebalance_timeout_ms=2 * NEW_MEMBER_JOIN_TIMEOUT_MS).response.member_id
    call = group.join()
    group.wait_beating(NEW_MEMBER_JOIN_TIMEOUT_MS, 1, slow)
    assert (call.code, group.shown[1]) == (UNKNOWN, [slow])


def test_empty_group_keeps_its_protocol_type_after_a_failover(group: Group) -> None:
    leave(group, *((member_id, None) for member_id in group.two_stable()))
    group.restart(compacted=True)
    described = descriptions.describe(group.shard.state, "g", 5)
    assert (described.group_state, described.protocol_type) == ("Empty", "consumer")


def test_members_keep_their_rebalance_timeout_after_a_failover(group: Group) -> None:
    leader, follower = group.two_stable()
    group.restart()
    call = group.join(leader)
    group.wait_beating(REBALANCE_MS - 5000, 2, follower)
    assert call.code is None


# -- classic members of a consumer group ----------------------------------------------------------


def test_classic_member_cannot_join_a_full_consumer_group() -> None:
    group = Group(group_consumer_max_size="1")
    ConsumerMember(group, "new").beat()
    assert group.join().code == FULL


def test_classic_members_of_a_consumer_group_must_share_a_protocol(group: Group) -> None:
    ConsumerMember(group, "new").beat()
    first = group.join().response.member_id
    assert group.join(names=["sticky"]).code == INCONSISTENT
    assert group.join(first, ["sticky"]).code == OK


def test_upgrade_before_the_sync_keeps_the_selected_protocol_valid(group: Group) -> None:
    _, follower = group.two_joined(names=["sticky", "range"])
    ConsumerMember(group, "new").beat()
    assert group.sync(follower, 2, protocol_name="range").code == REBALANCE
    assert group.sync(follower, 2, protocol_name="other").code == INCONSISTENT


def test_static_classic_member_restarts_without_a_downgrade(group: Group) -> None:
    ConsumerMember(group, "new", instance_id="i").beat()
    ConsumerMember(group, "other").beat()
    assert group.join(version=9, group_instance_id="i").code == OK
    assert [each.group_type for each in descriptions.list_groups(group.shard.state, (), ())] == [
        "consumer"
    ]


def test_rejected_leave_starts_no_epoch_of_a_consumer_group(group: Group) -> None:
    ConsumerMember(group, "new").beat()
    before = group.state()
    assert leave(group, ("", "other")) == [("", "other", UNKNOWN)]
    assert group.state() == before


def test_upgrade_fails_a_waiting_sync(group: Group) -> None:
    waiting = group.sync(group.two_joined()[1], 2)
    ConsumerMember(group, "new").beat()
    assert waiting.code == REBALANCE


def test_group_is_not_upgraded_if_it_is_too_large_for_a_consumer_group() -> None:
    group = Group(group_consumer_max_size="1")
    group.two_stable()
    assert ConsumerMember(group, "new").beat() == ErrorCode.GROUP_ID_NOT_FOUND


def test_group_is_not_upgraded_if_its_subscriptions_are_malformed(group: Group) -> None:
    group.join(protocols=[JoinGroupRequestProtocol(name="range", metadata=b"\xff\xff")])
    assert ConsumerMember(group, "new").beat() == ErrorCode.GROUP_ID_NOT_FOUND


def test_upgrade_continues_the_generations_and_shows_the_type_of_each_member(group: Group) -> None:
    leader, follower = group.two_stable()
    for member_id in (leader, follower) * 3:
        group.join(member_id)
        group.sync(member_id, group.shard.state.groups["g"].generation)
    generation = group.shard.state.groups["g"].generation
    assert ConsumerMember(group, "new").beat().member_epoch > generation > 2
    assert [member.member_type for member in group.describe().members] == [0, 0, 1]


def test_version_0_member_of_a_consumer_group_has_its_session_to_sync(group: Group) -> None:
    ConsumerMember(group, "new").beat()
    joined = group.join(version=0, rebalance_timeout_ms=-1).response
    group.wait(SESSION_MS - 1)
    assert group.sync(joined.member_id, joined.generation_id).code == OK


@pytest.mark.parametrize(
    ("protocol_type", "metadata", "expected"),
    [("consumer", SUBSCRIPTION, False), ("consumer", b"?", True), ("connect", b"?", False)],
)
def test_only_consumers_with_an_unreadable_subscription_may_use_any_topic(
    group: Group, protocol_type: str, metadata: bytes, expected: bool
) -> None:
    protocols = [JoinGroupRequestProtocol(name="range", metadata=metadata)]
    group.join(protocol_type=protocol_type, protocols=protocols)
    assert group.shard.state.groups["g"].is_subscribed_to("other") is expected


def test_classic_group_is_not_described_as_a_missing_consumer_group(group: Group) -> None:
    group.join()
    with pytest.raises(KafkaError, match="Group g is not a consumer group"):
        group.describe()


@pytest.mark.parametrize("failing_call", [0, 1])
def test_interrupted_change_of_protocols_refuses_no_later_member(
    monkeypatch: pytest.MonkeyPatch, failing_call: int
) -> None:
    """A second call exists only if the old and the new protocols are counted separately."""
    group, calls, original = Group(), count(), ClassicGroup._recount

    def recount(*arguments: Any) -> None:
        if next(calls) == failing_call:
            raise MemoryError
        original(*arguments)

    first = group.join().response.member_id
    with monkeypatch.context() as patch, suppress(MemoryError):
        patch.setattr(ClassicGroup, "_recount", recount)
        group.join(first, ["range", "sticky"])
    assert next(calls) > 0
    second = group.join()
    assert (group.join(first).code, second.code) == (OK, OK)
