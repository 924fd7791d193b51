"""Tests that a group's patterns match only the topics that the searching member may describe."""

from types import SimpleNamespace

from unit.coordinators.group.bench import Bench, ConsumerMember
from unit.coordinators.group.test_paused_assignments import group

from minikafka.server.coordinators.group.consumer.topic_patterns import (
    REFRESH_INTERVAL_MS,
    search_if_due,
)


def test_matches_follow_a_change_of_the_acls():
    bench = Bench(group_consumer_session_timeout_ms="60000")
    for name in ("t1", "t2"):
        bench.add_topic(name, 1)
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
