"""Tests of offset commits, fetches and retention for consumer groups."""

from typing import Any

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember, settle

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from minikafka.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
)
from minikafka.protocol.messages.offset_fetch import OffsetFetchRequestGroup
from minikafka.protocol.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from minikafka.server.coordinators.group import descriptions
from minikafka.server.coordinators.group.offsets import (
    commits,
    expiry,
    fetches,
    transactional_commits,
)

UNKNOWN, STALE = ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.STALE_MEMBER_EPOCH
MINUTE_MS = 60_000


@pytest.fixture
def bench() -> Bench:
    made = Bench(offsets_retention_minutes="10")
    made.add_topic("t", 4)
    made.configure("g", consumer_assignment_interval_ms=0)
    return made


def commit(
    bench: Bench,
    member_id: str,
    epoch: int,
    *partitions: int,
    version: int = 9,
    topic: str = "t",
    instance_id: str | None = None,
) -> Any:
    """Commit offsets and return the error code, or 0 on success."""
    request = OffsetCommitRequest(
        group_id="g",
        member_id=member_id,
        group_instance_id=instance_id,
        generation_id_or_member_epoch=epoch,
        topics=[
            OffsetCommitRequestTopic(
                name=topic,
                topic_id=bench.image.topics[topic].topic_id,
                partitions=[
                    OffsetCommitRequestPartition(partition_index=index, committed_offset=5)
                    for index in partitions
                ],
            )
        ],
    )
    response = bench.ask(
        lambda waiter, decision, now: commits.commit(
            bench.shard.state, request, version, waiter, decision, now
        )
    )
    return response.code if isinstance(response, KafkaError) else 0


def offsets(bench: Bench) -> dict[str, list[int]]:
    found = bench.shard.state.offsets.get("g", {})
    return {topic: sorted(partitions) for topic, partitions in found.items()}


def test_commits_are_validated_by_member_epoch(bench: Any) -> None:
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    a.beat()
    old = a.epoch
    settle(a, b)
    assert (a.partitions, b.partitions, a.epoch) == ([0, 1], [2, 3], old + 1)
    assert commit(bench, "a", a.epoch, 3) == 0  # a partition that it does not own
    assert commit(bench, "a", old, 0, 1) == 0  # partitions that it has owned since that epoch
    assert commit(bench, "a", old, 0, 2) is STALE
    assert commit(bench, "b", old, 2) is STALE  # a partition that it received later
    assert commit(bench, "a", a.epoch + 1, 0) is STALE
    assert commit(bench, "a", old, 2, version=8) is ErrorCode.UNSUPPORTED_VERSION
    assert commit(bench, "a", a.epoch, 2, version=8) is ErrorCode.UNSUPPORTED_VERSION
    assert commit(bench, "nobody", a.epoch, 0) is UNKNOWN
    assert commit(bench, "", -1, 0) is UNKNOWN
    assert offsets(bench) == {"t": [0, 1, 3]}


def test_the_instance_id_of_a_commit_is_ignored(bench: Any) -> None:
    a = ConsumerMember(bench, "a")
    a.beat()
    assert commit(bench, "a", a.epoch, 0, instance_id="other") == 0


@pytest.mark.parametrize("member_id", ["a", "successor"])
def test_returning_static_member_can_commit_with_epoch_zero(bench: Any, member_id: str) -> None:
    a = ConsumerMember(bench, "a", instance_id="i")
    a.beat()
    a.beat(member_epoch=-2)
    ConsumerMember(bench, member_id, instance_id="i").beat()
    assert commit(bench, member_id, 0, 0) == 0


def test_administrators_can_commit_to_an_empty_group(bench: Any) -> None:
    a = ConsumerMember(bench, "a")
    a.beat()
    a.beat(member_epoch=-1)
    assert commit(bench, "", -1, 0) == 0


def test_fetching_requires_the_current_epoch(bench: Any) -> None:
    a = ConsumerMember(bench, "a")
    a.beat()

    def fetch(member_id: str | None, epoch: int) -> Any:
        wanted = OffsetFetchRequestGroup(
            group_id="g", member_id=member_id, member_epoch=epoch, topics=None
        )
        try:
            fetches.fetch(bench.shard.state, wanted, require_stable=False)
        except KafkaError as error:
            return error.code
        return 0

    asked = [("a", a.epoch), ("a", a.epoch - 1), ("a", a.epoch + 1), ("b", a.epoch), (None, -1)]
    assert [fetch(*each) for each in asked] == [0, STALE, STALE, UNKNOWN, 0]


def test_transactional_commits_are_validated_by_member_epoch(bench: Any) -> None:
    a = ConsumerMember(bench, "a")
    a.beat()

    def transact(member_id: str, epoch: int, version: int = 5) -> Any:
        partition = TxnOffsetCommitRequestPartition(partition_index=0, committed_offset=7)
        request = TxnOffsetCommitRequest(
            group_id="g",
            member_id=member_id,
            generation_id_or_member_epoch=epoch,
            topics=[TxnOffsetCommitRequestTopic(name="t", partitions=[partition])],
        )
        response = bench.ask(
            lambda waiter, decision, now: transactional_commits.commit(
                bench.shard.state, request, version, waiter, decision, now
            )
        )
        return response.code if isinstance(response, KafkaError) else 0

    asked = [("a", a.epoch), ("", -1), ("a", a.epoch + 1), ("b", a.epoch)]
    assert [transact(*each) for each in asked] == [0, 0, ErrorCode.ILLEGAL_GENERATION, UNKNOWN]
    assert transact("a", a.epoch + 1, version=6) == ErrorCode.STALE_MEMBER_EPOCH


@pytest.mark.parametrize(
    "subscription", [{}, {"subscribed_topic_regex": "t", "subscribed_topic_names": []}]
)
def test_offsets_in_use_are_not_deleted(bench: Any, subscription: dict[str, Any]) -> None:
    bench.add_topic("u", 1)
    a = ConsumerMember(bench, "a", **subscription)
    a.beat()
    bench.wait(10)
    a.beat()
    commit(bench, "a", a.epoch, 0)
    commit(bench, "a", a.epoch, 0, topic="u")
    partitions = [OffsetDeleteRequestPartition(partition_index=0)]
    request = OffsetDeleteRequest(
        group_id="g",
        topics=[OffsetDeleteRequestTopic(name=name, partitions=partitions) for name in "tu"],
    )
    response = bench.ask(
        lambda waiter, decision, _: commits.delete(bench.shard.state, request, waiter, decision)
    )
    codes = [topic.partitions[0].error_code for topic in response.topics]
    assert codes == [ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC, 0]
    assert offsets(bench) == {"t": [0]}


def test_unused_offsets_and_empty_groups_expire(bench: Any) -> None:
    bench.add_topic("u", 1)
    a = ConsumerMember(bench, "a")
    a.beat()
    commit(bench, "a", a.epoch, 0)
    commit(bench, "a", a.epoch, 0, topic="u")
    for _ in range(20):
        bench.wait(MINUTE_MS // 2)
        a.beat()
    bench.decide(bench.shard.remove_expired)
    assert offsets(bench) == {"t": [0]}  # No member subscribes to the other topic.
    a.beat(member_epoch=-1)
    bench.decide(bench.shard.remove_expired)  # The offset's retention time has passed.
    bench.decide(bench.shard.remove_expired)
    assert (offsets(bench), list(descriptions.list_groups(bench.shard.state, (), ()))) == ({}, [])


def test_a_group_in_use_is_not_deleted(bench: Any) -> None:
    a = ConsumerMember(bench, "a")
    a.beat()
    commit(bench, "a", a.epoch, 0)

    def delete() -> Any:
        """Return the error that refuses the deletion, or None."""
        return bench.decide(
            lambda decision, _: expiry.delete_group(bench.shard.state, "g", decision)
        )

    assert delete().code is ErrorCode.NON_EMPTY_GROUP
    a.beat(member_epoch=-1)
    assert delete() is None
    assert delete().code is ErrorCode.GROUP_ID_NOT_FOUND
    bench.restart()
    assert (offsets(bench), list(descriptions.list_groups(bench.shard.state, (), ()))) == ({}, [])


def test_partitions_that_are_being_revoked_are_committed_in_an_older_epoch(bench: Any) -> None:
    a, b, c, d = (ConsumerMember(bench, name) for name in "abcd")
    old = a.beat().member_epoch
    settle(a, b)
    had = a.partitions
    for member in (c, d, a):
        member.beat()
    assert len(a.partitions) < len(had)
    assert commit(bench, "a", old, *had) == 0


def test_returning_static_member_can_commit_with_an_older_epoch(bench: Any) -> None:
    before, after = (ConsumerMember(bench, name, instance_id="static") for name in "ab")
    before.beat()
    before.beat(member_epoch=-2)
    after.beat()
    assert commit(bench, "b", after.epoch - 1, 0) == 0
