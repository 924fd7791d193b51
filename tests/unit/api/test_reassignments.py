"""Tests that the broker forwards the reassignment APIs to the controller."""

from typing import Any

import pytest

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartition,
    ReassignableTopic,
)
from minikafka.protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment,
    OngoingTopicReassignment,
)


async def test_reassignments_are_listed_by_the_controller(cluster: Any) -> None:
    """The broker's own metadata may be older than the controller's response."""
    cluster.add_topic("orders")
    partition = OngoingPartitionReassignment(
        partition_index=0, replicas=[1, 3, 2], adding_replicas=[3], removing_replicas=[2]
    )
    reported = ListPartitionReassignmentsResponse(
        error_message=None, topics=[OngoingTopicReassignment(name="orders", partitions=[partition])]
    )
    cluster.controller.answers += [reported, KafkaError(ErrorCode.REQUEST_TIMED_OUT)]
    assert await cluster.ask(ListPartitionReassignmentsRequest(topics=None), 0) == reported
    refused = await cluster.ask(ListPartitionReassignmentsRequest(topics=None), 0)
    assert refused.error_code == ErrorCode.REQUEST_TIMED_OUT


@pytest.mark.parametrize("version", [0, 1])
async def test_reassignment_changes_are_forwarded_to_the_controller(
    cluster: Any, version: int
) -> None:
    partition = ReassignablePartition(partition_index=4, replicas=[1])
    request = AlterPartitionReassignmentsRequest(
        topics=[ReassignableTopic(name="orders", partitions=[partition])]
    )
    cluster.controller.answers += [
        AlterPartitionReassignmentsResponse(),
        KafkaError(ErrorCode.REQUEST_TIMED_OUT),
    ]
    assert (await cluster.ask(request, version)).error_code == ErrorCode.NONE
    refused = await cluster.ask(request, version)
    assert refused.error_code == ErrorCode.REQUEST_TIMED_OUT
    (topic,) = refused.responses
    assert [(p.partition_index, p.error_code) for p in topic.partitions] == [
        (4, ErrorCode.REQUEST_TIMED_OUT)
    ]
    assert [asked[1:] for asked in cluster.controller.asked] == [(version, "tester")] * 2
