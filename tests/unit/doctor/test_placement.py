"""Tests the doctor's findings about replicas and voters that share a host or a rack."""

import pytest

from minikafka.doctor.judging.placement import judge_placement
from minikafka.operations import Broker, ClusterOverview, Health
from minikafka.protocol.types import ZERO_UUID
from minikafka_client import (
    PartitionInfo,
    QuorumDescription,
    QuorumReplica,
    TopicDescription,
    TopicPartition,
)

REPLICAS, VOTERS = "replicas-on-one-host", "voters-on-one-host"


def cluster(hosts, replicas=(1,), voters=(), racks=None, controllers=()):
    """Return a cluster whose brokers 1, 2, ... are on `hosts`, and whose separate controllers
    100, 101, ... are on `controllers`.
    """
    brokers = [
        Broker(id_, host, 9092, racks and racks[id_ - 1], False)
        for id_, host in enumerate(hosts, 1)
    ]
    quorum = QuorumDescription(1, 1, 0, [], [])
    for id_, host in [*((id_, f"inner-{id_}") for id_ in voters), *enumerate(controllers, 100)]:
        quorum.voters.append(QuorumReplica(id_, 0, 0, 0))
        quorum.voters[-1].listeners = {"CONTROLLER": (host, 9093)}
    partitions = {0: PartitionInfo(0, replicas[0], 0, replicas, replicas, ())}
    topics = {"orders": TopicDescription("orders", ZERO_UUID, False, partitions)}
    return Health(ClusterOverview("c", 1, brokers, quorum), topics, [], [], [], [], [], [], [])


CASES = {
    "one host": (cluster("aaa", (1, 2, 3), (1, 2, 3)), []),
    "two names of loopback": (cluster(["localhost"] * 2, (1, 2), controllers=["127.0.0.1"]), []),
    "spread": (cluster("aabbcc", (1, 3, 5), (2, 4, 6)), []),
    "all replicas together": (cluster("aaabc", (1, 2, 3)), [REPLICAS]),
    "two of three replicas": (cluster("aabc", (1, 2, 3)), [REPLICAS]),
    "more replicas than hosts": (cluster("aab", (1, 2, 3)), []),
    "two hosts, one unused": (cluster("aab", (1, 2)), [REPLICAS]),
    "unregistered broker": (cluster("ab", (1, 2, 9)), []),
    "containers in one rack": (cluster("abcd", (1, 2), racks="xxyz"), [REPLICAS]),
    "one address, several racks": (cluster("aaaa", (1, 2), racks="xxyz"), [REPLICAS]),
    "wrong racks": (cluster("aab", (1, 2), racks="xyz"), [REPLICAS]),
    "host and rack agree": (cluster("aabc", (1, 2), (1, 2, 3), "aabc"), [REPLICAS, VOTERS]),
    "two of three voters": (cluster("aabc", voters=(1, 2, 3)), [VOTERS]),
    "two of five voters": (cluster("aabbc", voters=(1, 2, 3, 4, 5)), []),
    "voters in one rack": (cluster("abcd", voters=(1, 2, 3), racks="xxyz"), [VOTERS]),
    "separate controllers": (cluster("abc", controllers="aab"), [VOTERS]),
    "spread controllers": (cluster("abc", controllers="abc"), []),
    "only voter": (cluster("abc", voters=(1,)), [f"note {VOTERS}"]),
    "voters on two hosts": (cluster("aab", voters=(1, 2, 3)), [f"note {VOTERS}"]),
}


@pytest.mark.parametrize("case", CASES)
def test_placement_is_judged(case):
    health, expected = CASES[case]
    assert ["note " * each.is_note + each.code for each in judge_placement(health)] == expected


def test_findings_name_the_host_and_what_it_holds():
    replicas, voters = judge_placement(cluster("aabc", (3, 1, 2), (1, 2, 4)))
    assert "partition orders-0 share host a," in replicas.problem
    assert "host a has a majority of the voters (nodes 1 and 2)" in voters.problem
    assert (replicas.subjects, voters.subjects) == (("orders-0",), ("1", "2"))


def test_replica_may_move_between_the_brokers_of_a_host():
    moving = cluster("aabc", (1, 2, 3))._replace(reassigning=[TopicPartition("orders", 0)])
    assert list(judge_placement(moving)) == []
