"""Tests that the topics of a group's patterns stay up to date."""

from types import SimpleNamespace

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember
from unit.coordinators.group.test_paused_assignments import group

from minikafka.protocol.errors import ErrorCode
from minikafka.server.coordinators.group.consumer.topic_patterns import (
    REFRESH_INTERVAL_MS,
    search_if_due,
)


@pytest.fixture
def bench():
    made = Bench(group_consumer_session_timeout_ms="60000")
    for name in ("t1", "t2"):
        made.add_topic(name, 1)
    return made


def refresh(bench, member):
    for _ in range(4):
        bench.wait(REFRESH_INTERVAL_MS)
        member.beat()


@pytest.fixture
def member(bench):
    made = ConsumerMember(bench, "a", subscribed_topic_regex="t.*")
    refresh(bench, made)
    assert len(made.owned) == 2
    return made


def test_next_coordinator_finds_a_new_topic(bench, member):
    bench.add_topic("t3", 1)
    bench.restart()
    refresh(bench, member)
    assert len(member.owned) == 3


def test_search_is_repeated_if_its_result_is_refused(bench, member):
    bench.add_topic("t3", 1)
    bench.wait(REFRESH_INTERVAL_MS)
    member.beat()
    bench.refuses = True
    bench.wait(100)
    bench.refuses = False
    refresh(bench, member)
    assert (bench.refusal_count, len(member.owned)) == (1, 3)


def test_invalid_pattern_is_rejected_in_an_existing_group(member):
    assert member.beat(subscribed_topic_regex="(") == ErrorCode.INVALID_REGULAR_EXPRESSION


def test_search_for_a_pattern_that_is_no_longer_used_changes_nothing(bench):
    member = ConsumerMember(bench, "a", subscribed_topic_regex="t.*")
    member.beat()
    member.beat(subscribed_topic_regex="", subscribed_topic_names=["t1"])
    before = bench.state()
    bench.wait(100)
    assert bench.state() == before


def test_matches_follow_a_change_of_the_acls(bench):
    ConsumerMember(bench, "a", subscribed_topic_regex="t.*").beat()
    state = bench.shard.state

    def matches_for(*allowed):
        caller = SimpleNamespace(may=lambda _, name: name in allowed, acl_generation=object())
        for _ in range(2):  # A search that has written records is always repeated.
            bench.wait(REFRESH_INTERVAL_MS)
            bench.decide(lambda _, now: search_if_due(state, group(bench), "t.*", caller, now))
        bench.wait(100)
        return group(bench).patterns["t.*"].topics

    assert matches_for("t1") == ["t1"]
    assert matches_for("t2") == ["t2"]
