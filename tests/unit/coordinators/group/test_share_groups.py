"""Tests of share group membership (KIP-932).

Share state is tested in `simulation/groups/test_share_group_states.py`.
"""

from typing import Any

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember, with_members
from unit.coordinators.group.classic_member import ClassicMember
from unit.coordinators.group.stream_thread import Thread

from minikafka.protocol.coordinator_records import GROUP
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.offset_commit import OffsetCommitRequest
from minikafka.protocol.messages.offset_delete import OffsetDeleteRequest
from minikafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from minikafka.server.coordinators.group import descriptions
from minikafka.server.coordinators.group.classic.member import Client
from minikafka.server.coordinators.group.offsets import commits
from minikafka.server.coordinators.group.share import partition_states
from minikafka.server.coordinators.group.share.descriptions import describe
from minikafka.server.coordinators.group.share.group import ShareGroup
from minikafka.server.coordinators.group.share.heartbeat import heartbeat


@pytest.fixture
def bench() -> Bench:
    made = Bench(group_share_assignment_interval_ms="0", group_share_max_size="4")
    made.add_topic("t", 3)
    return made


def described(bench):
    return with_members(*describe(bench.shard.state, "g"))


class Worker:
    def __init__(self, bench: Bench, member_id: str, topics: str = "t") -> None:
        self.bench, self.member_id, self.topics = bench, member_id, list(topics)
        self.epoch = 0
        self.partitions: list[int] = []

    def beat(self, port: int = 0, **fields: Any) -> Any:
        """Send one heartbeat and return the response or the error code."""
        topics = None if self.epoch else self.topics
        said = {"member_id": self.member_id, "member_epoch": self.epoch}
        request = ShareGroupHeartbeatRequest(
            **{"group_id": "g", "subscribed_topic_names": topics, **said, **fields}
        )
        state, client = self.bench.shard.state, Client("c", "/192.0.2.1", 1, port=port)
        response = self.bench.ask(lambda *rest: heartbeat(state, request, client, *rest))
        if isinstance(response, KafkaError):
            return response.code
        self.epoch = response.member_epoch
        if response.assignment is not None:
            assigned = response.assignment.topic_partitions
            self.partitions = [index for each in assigned for index in each.partitions]
        return response


def initialize(bench: Bench) -> list[dict[int, int]]:
    """Confirm the group's initializing partitions and return their start offsets."""
    state = bench.shard.state
    offsets = partition_states.awaited(state.require(ShareGroup, "g")).start_offsets
    bench.decide(
        lambda decision, _: partition_states.confirm_initialization(state, "g", offsets, decision)
    )
    return list(offsets.values())


def working(bench: Bench, *workers: Worker) -> None:
    for worker in workers:
        worker.beat()
    initialize(bench)
    for worker in workers:
        worker.beat()


def test_partitions_are_assigned_once_they_have_a_state(bench: Bench) -> None:
    a = Worker(bench, "a")
    assert (a.beat().assignment.topic_partitions, a.epoch) == ([], 2)
    assert a.beat().assignment is None
    assert initialize(bench) == [{0: -1, 1: -1, 2: -1}]
    a.beat()
    assert (a.epoch, a.partitions) == (3, [0, 1, 2])
    kinds = [GROUP.decode_key(key).api_key for key, _ in bench.log]
    assert kinds == [10, 11, 13, 12, 14, 15, 15, 11, 13, 12, 14]
    assert a.beat(subscribed_topic_names=["t"]).assignment is not None
    assert a.beat(rack_id="r").member_epoch == 3


def test_partitions_are_assigned_without_waiting_for_revocation(bench: Bench) -> None:
    working(bench, Worker(bench, "a"))
    b = Worker(bench, "b")
    b.beat()
    assert (b.partitions, described(bench).group_state) == ([2], "Stable")


def test_unsubscribed_topic_is_removed_without_repeated_assignments(bench: Bench) -> None:
    """In KAFKA-19468, the topic's remaining state caused endless reassignments."""
    bench.add_topic("u", 1)
    a = Worker(bench, "a", "tu")
    working(bench, a)
    bench.configure("g", share_assignment_interval_ms=1000)
    a.beat(subscribed_topic_names=["u"])
    assert a.partitions == [0]
    bench.wait(1000)
    a.beat()
    bench.log.clear()
    bench.wait(1000)
    a.beat()
    assert not bench.log


def test_new_topic_is_initialized_after_a_member_leaves(bench: Bench) -> None:
    a, b = Worker(bench, "a", "tu"), Worker(bench, "b")
    working(bench, a, b)
    bench.add_topic("u", 1)
    b.beat(member_epoch=-1)
    working(bench, a)
    assert len(a.partitions) == 4


def test_recreated_topic_is_initialized_again(bench: Bench) -> None:
    a = Worker(bench, "a")
    working(bench, a)
    bench.remove_topic("t")
    assert bench.shard.state.require(ShareGroup, "g").partitions.topic_ids == []
    bench.now_ms += 1
    bench.add_topic("t", 1)
    a.beat()
    assert (a.partitions, initialize(bench)) == ([], [{0: -1}])


def test_topic_recreated_without_a_coordinator_is_initialized_again(bench: Bench) -> None:
    a = Worker(bench, "a")
    working(bench, a)
    bench.refuses = True
    bench.remove_topic("t")
    bench.refuses = False
    bench.now_ms += 1
    topic_id = bench.add_topic("t", 1)
    bench.restart()
    a.beat()
    assert (a.partitions, initialize(bench)) == ([], [{0: -1}])
    assert bench.shard.state.require(ShareGroup, "g").partitions.topic_ids == [topic_id]


def test_topic_deleted_without_a_coordinator_is_not_initialized(bench: Bench) -> None:
    a = Worker(bench, "a")
    a.beat()
    bench.refuses = True
    bench.remove_topic("t")
    bench.refuses = False
    bench.restart()
    a.beat()
    assert initialize(bench) == []


def test_invalid_heartbeats_are_rejected(bench: Bench) -> None:
    workers = [Worker(bench, name) for name in "abcd"]
    working(bench, *workers)
    a = workers[0]
    assert a.beat(member_epoch=2).assignment is None, "the epoch before"
    assert [a.beat(member_epoch=epoch) for epoch in (1, a.epoch + 1, -2)] == [
        ErrorCode.FENCED_MEMBER_EPOCH,
        ErrorCode.FENCED_MEMBER_EPOCH,
        ErrorCode.INVALID_REQUEST,
    ]
    assert a.beat(member_epoch=0, subscribed_topic_names=[]) == ErrorCode.INVALID_REQUEST
    assert [a.beat(group_id="h"), a.beat(member_id="x"), a.beat(rack_id="")] == [
        ErrorCode.GROUP_ID_NOT_FOUND,
        ErrorCode.GROUP_MAX_SIZE_REACHED,
        ErrorCode.INVALID_REQUEST,
    ]
    assert a.beat(member_id="x", member_epoch=-1) == ErrorCode.UNKNOWN_MEMBER_ID
    assert a.beat(member_epoch=0, subscribed_topic_names=["t"]).assignment is not None


@pytest.mark.parametrize("compacted", [False, True])
def test_members_survive_a_reload_and_expire_after_their_session(
    bench: Bench, compacted: bool
) -> None:
    a, b = Worker(bench, "a"), Worker(bench, "b")
    working(bench, a, b)
    before = described(bench)
    bench.restart(compacted=compacted)
    assert described(bench) == before
    bench.wait(44_999)
    assert a.beat().assignment is None
    bench.wait(1)
    a.beat()
    assert (a.partitions, b.beat()) == ([0, 1, 2], ErrorCode.UNKNOWN_MEMBER_ID)


def test_empty_share_group_keeps_its_type(bench: Bench) -> None:
    a = Worker(bench, "a")
    working(bench, a)
    a.beat(member_epoch=-1)
    bench.now_ms += 10**10
    bench.decide(bench.shard.remove_expired)
    assert ClassicMember(bench).join() == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert (
        ConsumerMember(bench, "c").beat()
        == Thread(bench, "s").beat()
        == ErrorCode.GROUP_ID_NOT_FOUND
    )
    commit, deletion = OffsetCommitRequest(group_id="g"), OffsetDeleteRequest(group_id="g")
    assert (
        bench.ask(lambda *rest: commits.commit(bench.shard.state, commit, 9, *rest)).code
        == ErrorCode.GROUP_ID_NOT_FOUND
    )
    assert (
        bench.ask(lambda *rest: commits.delete(bench.shard.state, deletion, *rest[:2])).code
        == ErrorCode.GROUP_ID_NOT_FOUND
    )
    listed = [
        (g.group_type, g.protocol_type, g.group_state)
        for g in descriptions.list_groups(bench.shard.state, (), ())
    ]
    assert listed == [("share", "share", "Empty")]
    ConsumerMember(bench, "c", group="h").beat()
    assert Worker(bench, "a").beat(group_id="h") == ErrorCode.GROUP_ID_NOT_FOUND


def test_initialized_partitions_join_an_assignment_that_is_still_due(bench: Bench) -> None:
    bench.configure("g", share_assignment_interval_ms=1000)
    a = Worker(bench, "a", "u")
    a.beat()
    bench.add_topic("u", 2)
    working(bench, a)
    bench.wait(1000)
    a.beat()
    assert (a.epoch, a.partitions) == (3, [0, 1])
    bench.remove_topic("u")  # A deleted topic does not wait for the next assignment.
    a.beat()
    assert (a.epoch, a.partitions) == (3, [])
