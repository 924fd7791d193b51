"""Tests of the leader hints (KIP-951) in Produce v10+ and Fetch v16+ responses."""

from typing import Any

import pytest
from unit.api.serving import Broker

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchTopic,
    ReplicaState,
)
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from minikafka.protocol.types import ZERO_UUID
from minikafka.records.builder import build_batch

NOT_LEADER = int(ErrorCode.NOT_LEADER_OR_FOLLOWER)


class NonLeader(Broker):
    """A broker that follows the topic `theirs` and has no replica of the topic `foreign`."""

    def __init__(self, cluster: Any) -> None:
        super().__init__(cluster)
        cluster.add_broker(2, "PLAINTEXT://other.example:9094", rack="r2")
        self.ids = {
            "theirs": cluster.add_topic("theirs", 1, replicas=(2, 1)),
            "foreign": cluster.add_topic("foreign", 1, replicas=(2,)),
        }


@pytest.fixture
async def non_leader(cluster: Any) -> NonLeader:
    return NonLeader(cluster)


def endpoints(response: Any) -> list[tuple[int, str, int, str | None]]:
    return [(node.node_id, node.host, node.port, node.rack) for node in response.node_endpoints]


OTHER = [(2, "other.example", 9094, "r2")]


@pytest.mark.parametrize("version", [9, 10, 12, 13])
async def test_produce_includes_leader_hints_since_version_10(
    non_leader: NonLeader, version: int
) -> None:
    batch = build_batch([(1, None, b"x", ())])
    request = ProduceRequest(
        acks=1,
        timeout_ms=1000,
        topic_data=[
            TopicProduceData(
                name=name if version < 13 else "",
                topic_id=topic_id if version >= 13 else ZERO_UUID,
                partition_data=[PartitionProduceData(index=0, records=batch)],
            )
            for name, topic_id in non_leader.ids.items()
        ],
    )
    response = non_leader.ask(request, version)
    answers = [topic.partition_responses[0] for topic in response.responses]
    assert [answer.error_code for answer in answers] == [NOT_LEADER, NOT_LEADER]
    if version < 10:
        assert [answer.current_leader for answer in answers] == [None, None]
        assert endpoints(response) == []
    else:
        reported = [(a.current_leader.leader_id, a.current_leader.leader_epoch) for a in answers]
        assert reported == [(2, 0), (2, 0)]
        assert endpoints(response) == OTHER


@pytest.mark.parametrize("version", [10, 11, 13, 15, 16, 18])
async def test_fetch_includes_leader_hints_since_version_16(
    non_leader: NonLeader, version: int
) -> None:
    request = FetchRequest(
        max_wait_ms=60_000,
        max_bytes=1000,
        topics=[
            FetchTopic(
                topic=name if version < 13 else "",
                topic_id=topic_id if version >= 13 else ZERO_UUID,
                partitions=[FetchPartition(partition=0, partition_max_bytes=1000)],
            )
            for name, topic_id in non_leader.ids.items()
        ],
    )
    response = non_leader.ask(request, version)
    theirs, foreign = [topic.partitions[0] for topic in response.responses]
    # From v11 on a follower serves consumers (KIP-392).
    assert theirs.error_code == (NOT_LEADER if version < 11 else 0)
    assert theirs.current_leader is None
    assert foreign.error_code == NOT_LEADER
    if version < 16:
        assert foreign.current_leader is None
        assert endpoints(response) == []
    else:
        assert (foreign.current_leader.leader_id, foreign.current_leader.leader_epoch) == (2, 0)
        assert endpoints(response) == OTHER


async def test_follower_fetch_gets_no_node_endpoints(non_leader: NonLeader) -> None:
    topic = FetchTopic(
        topic_id=non_leader.ids["foreign"],
        partitions=[FetchPartition(partition=0, partition_max_bytes=1000)],
    )
    request = FetchRequest(replica_state=ReplicaState(replica_id=3), max_bytes=1000, topics=[topic])
    response = non_leader.ask(request, 17)
    (refused,) = response.responses[0].partitions
    assert (refused.error_code, refused.current_leader.leader_id) == (NOT_LEADER, 2)
    assert endpoints(response) == []
