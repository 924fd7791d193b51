"""Tests the fields of ConsumerGroupHeartbeat, which a member omits while they are unchanged."""

from functools import partial
from typing import Any

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember, settle

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    TopicPartitions,
)
from minikafka.server.coordinators.group import descriptions
from minikafka.server.coordinators.group.classic.member import Client
from minikafka.server.coordinators.group.consumer.heartbeat import heartbeat
from minikafka.server.coordinators.group.consumer.topic_patterns import REFRESH_INTERVAL_MS


@pytest.fixture
def bench() -> Bench:
    made = Bench()
    made.add_topic("t", 4)
    made.configure("g", consumer_assignment_interval_ms=0)
    return made


@pytest.mark.parametrize(
    "fields",
    [
        {"member_id": ""},
        {"rebalance_timeout_ms": -1},
        {"topic_partitions": [TopicPartitions(partitions=[0])]},
        {"subscribed_topic_names": None},
    ],
    ids=lambda fields: next(iter(fields)),
)
def test_first_heartbeat_must_be_complete(bench: Bench, fields: dict[str, Any]) -> None:
    assert ConsumerMember(bench, "a").beat(**fields) == ErrorCode.INVALID_REQUEST


def test_version_0_may_omit_the_member_id_only_to_join(bench: Bench) -> None:
    member = ConsumerMember(bench, "")
    assert member.beat(version=0).member_id
    assert member.beat(version=0) == ErrorCode.INVALID_REQUEST


@pytest.mark.parametrize(
    "fields", [{"rebalance_timeout_ms": 77}, {"server_assignor": "range"}, {"rack_id": "r1"}]
)
def test_one_field_changes_and_the_others_stay(bench: Bench, fields: dict[str, Any]) -> None:
    member = ConsumerMember(bench, "a", subscribed_topic_regex="t.*")
    member.beat()
    member.beat(**fields)
    stored = bench.shard.state.modern_groups["g"].members["a"].metadata
    expected = {"subscribed_topic_regex": "t.*", "rebalance_timeout_ms": 10_000} | fields
    assert {name: getattr(stored, name) for name in expected} == expected


@pytest.mark.parametrize(
    "subscription", [{"subscribed_topic_names": ["t"]}, {"subscribed_topic_regex": ""}]
)
@pytest.mark.parametrize("omitted", [None, "rebalance_timeout_ms", "topic_partitions"])
def test_only_a_full_heartbeat_gets_an_unchanged_assignment(
    bench: Bench, subscription: dict[str, Any], omitted: str | None
) -> None:
    member = ConsumerMember(bench, "a")
    owned = member.beat().assignment.topic_partitions
    settle(member)
    fields = {"rebalance_timeout_ms": 10_000, "topic_partitions": owned}
    assert member.beat(**fields).assignment is None
    fields.pop(omitted, None)
    assert (member.beat(**fields, **subscription).assignment is None) == bool(omitted)


def test_member_that_joins_again_gets_its_unchanged_assignment(bench: Bench) -> None:
    member = ConsumerMember(bench, "a", instance_id="i")
    settle(member)
    assert member.beat(member_epoch=0).assignment.topic_partitions[0].partitions == [0, 1, 2, 3]


def test_unsubscribed_topic_is_not_assigned_from_an_outdated_target(bench: Bench) -> None:
    a, b = ConsumerMember(bench, "a"), ConsumerMember(bench, "b")
    settle(a, b)
    bench.configure("g", consumer_assignment_interval_ms=10_000)
    ConsumerMember(bench, "c").beat()
    b.beat(subscribed_topic_names=[])
    settle(b)
    assert b.partitions == []


def test_instance_id_is_unknown_after_its_member_has_left(bench: Bench) -> None:
    static, other = ConsumerMember(bench, "a", instance_id="i"), ConsumerMember(bench, "b")
    settle(static, other)
    static.beat(member_epoch=-1)
    assert other.beat(instance_id="i") == ErrorCode.UNKNOWN_MEMBER_ID
    assert ConsumerMember(bench, "c", instance_id="i").beat().member_epoch > 0


def test_groups_are_listed_by_their_state(bench: Bench) -> None:
    settle(ConsumerMember(bench, "a"))
    counts = [
        len(list(descriptions.list_groups(bench.shard.state, [state], ())))
        for state in ("Stable", "Empty")
    ]
    assert counts == [1, 0]


def test_instance_id_that_has_left_has_no_place_in_a_full_group() -> None:
    bench = Bench(group_consumer_max_size="1")
    static = ConsumerMember(bench, "a", instance_id="i")
    static.beat()
    static.beat(member_epoch=-1)
    ConsumerMember(bench, "b").beat()
    assert ConsumerMember(bench, "c", instance_id="i").beat() == ErrorCode.GROUP_MAX_SIZE_REACHED


def test_unchanged_pattern_finds_a_topic_that_is_created_much_later(bench: Bench) -> None:
    def keep_beating() -> None:
        for _ in range(4):
            bench.wait(REFRESH_INTERVAL_MS)
            member.beat()

    member = ConsumerMember(bench, "a", subscribed_topic_regex="t.*")
    keep_beating()
    bench.add_topic("t2", 1)
    keep_beating()
    assert member.partitions == [0, 0, 1, 2, 3]


def send_bare_heartbeat(bench: Bench, epoch: int, host: str) -> Any:
    request = ConsumerGroupHeartbeatRequest(group_id="g", member_id="a", member_epoch=epoch)
    return bench.ask(partial(heartbeat, bench.shard.state, request, Client("c", host, 1)))


def test_member_is_described_with_its_latest_host(bench: Bench) -> None:
    settle(member := ConsumerMember(bench, "a"))
    send_bare_heartbeat(bench, member.epoch, "/192.0.2.2")
    assert bench.describe().members[0].client_host == "/192.0.2.2"


@pytest.mark.parametrize(("difference", "word"), [(1, "greater"), (-1, "smaller")])
def test_fenced_member_is_told_how_its_epoch_differs(
    bench: Bench, difference: int, word: str
) -> None:
    settle(member := ConsumerMember(bench, "a"))
    error = send_bare_heartbeat(bench, member.epoch + difference, "/192.0.2.1")
    assert f"has a {word} member epoch" in str(error)
