"""Tests how the console interprets and explains snapshots of a failing cluster."""

from dataclasses import replace
from uuid import UUID

import pytest

from minikafka.console.watching.changes import changes_between
from minikafka.console.watching.history import Rate
from minikafka.console.watching.outage import failures_of
from minikafka.console.watching.topology import Topology
from minikafka.operations import Broker
from minikafka_client import (
    BrokerError,
    ErrorCode,
    PartitionInfo,
    QuorumDescription,
    Timeout,
    TopicDescription,
)

QUORUM = QuorumDescription(3, 1, 0, [], [])
NO_QUORUM = Timeout("timed out")
ALL = (1, 2, 3)


def cluster(leader=1, isr=ALL, *, replicas=ALL, fenced=(), silent=(), error=None, topic="t"):
    """Return a snapshot of three brokers with one partition."""
    brokers = [Broker(node, "host", node, None, node in fenced) for node in ALL]
    partitions = {0: PartitionInfo(0, leader, 0, replicas, isr, fenced)}
    topics = {topic: TopicDescription(topic, UUID(int=1), False, partitions)}
    return Topology(3, "id", brokers, None if error else QUORUM, error, topics, frozenset(silent))


DOWN = "Brokers 1, 2 are down or unreachable."
NO_CONTROLLER = "The metadata quorum has no active controller."
STALE = {"silent": (1, 2), "error": NO_QUORUM}


@pytest.mark.parametrize(
    ("topology", "problems"),
    [
        (cluster(), []),
        (cluster(2, (2, 3), fenced=(1,)), []),
        (cluster(silent=(2,)), []),
        (cluster(error=BrokerError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, "quorum")), []),
        (cluster(-1, (), fenced=(1, 2)), [DOWN, "No leader for 1 partition."]),
        (cluster(**STALE), [DOWN, NO_CONTROLLER, "No leader for 1 partition."]),
        (cluster(3, **STALE), [DOWN, NO_CONTROLLER, "Records cannot be committed in 1 partition."]),
        (cluster(3, (3,), **STALE), [DOWN, NO_CONTROLLER]),
        (
            cluster(topic="__consumer_offsets", **STALE),
            [DOWN, NO_CONTROLLER, "All groups have no coordinator."],
        ),
    ],
)
def test_outage_names_exactly_what_does_not_work(topology, problems):
    assert [each.problem for each in failures_of(topology)] == problems


@pytest.mark.parametrize(
    ("old", "new", "event", "reason"),
    [
        (cluster(), cluster(1, (1, 3), fenced=(2,)), "has left", "Broker 2 was fenced."),
        (cluster(), cluster(1, (1, 3)), "has left", "Broker 2 is not fenced, but it did not catch"),
        (cluster(), cluster(1, (1, 3), replicas=(1, 3)), "has left", "A reassignment removed"),
        (cluster(), cluster(2, (2, 3)), "has left", "Broker 1 gave up all its leaderships"),
        (cluster(), cluster(2, (2, 3), fenced=(1,)), "now leads", "Broker 1 was fenced."),
        (cluster(2), cluster(1), "now leads", "Broker 2 handed the leadership back"),
        (cluster(-1, (), fenced=(1,)), cluster(1, (1,)), "now leads", "There was no leader until"),
        (cluster(-1, ()), cluster(2, (2,)), "now leads", "Broker 2 was not in the ISR"),
        (cluster(**STALE), cluster(), "now leads", "Broker 1 was never replaced"),
        (cluster(), cluster(**STALE), "No leader", "The leader, broker 1, does not respond"),
        (cluster(), cluster(-1, (), fenced=(1,)), "No leader", "The replicas that are still"),
        (cluster(), cluster(-1, (), fenced=ALL), "No leader", "Every replica is offline."),
    ],
)
def test_timeline_gives_the_reason_that_applies(old, new, event, reason):
    (found,) = {each.why[: len(reason)] for each in changes_between(old, new) if event in each.text}
    assert found == reason


def test_timeline_reports_an_isr_change_only_when_the_controller_has_made_it():
    def isr_events(old: Topology, new: Topology) -> list[str]:
        return [each.text_for(None) for each in changes_between(old, new) if "ISR" in each.text]

    stale = cluster(3, silent=(1,), error=NO_QUORUM)
    assert isr_events(cluster(3), stale) == []
    assert isr_events(stale, cluster(3, (2, 3))) == ["Broker 1 has left the ISR of t-0."]


def test_the_banner_counts_as_many_partitions_as_the_clusters_page():
    own, internal = (cluster(topic=name, **STALE) for name in ("t", "__consumer_offsets"))
    both = replace(own, reported_topics=own.reported_topics | internal.reported_topics)
    assert both.leader_counts[-1] == 2
    assert failures_of(both)[2] == (
        "No leader for 2 partitions, including 1 of internal topics.",
        "Clients cannot write to or read from t-0.",
    )


def test_rate_is_unknown_while_no_counter_is_known():
    rate = Rate()
    for second, end in enumerate((0, 20, None, 60, 80)):
        rate.add(100_000 + 2000 * second, {"t-0": end, "t-1": None})
    assert [value for _, value in rate.series.points] == [10, None, None, 10]
