"""Fetches the eligible leader replicas, for minikafka's tools. This is not a public API."""

from collections.abc import Sequence

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.describe_topic_partitions import (
    Cursor,
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    TopicRequest,
)
from minikafka_client.admin.calls import AdminCalls, check
from minikafka_client.errors import BrokerError
from minikafka_client.fetched import TopicPartition

EligibleLeaders = dict[TopicPartition, tuple[list[int], list[int]]]


async def eligible_leaders(
    admin: AdminCalls, topics: Sequence[str], timeout_ms: float | None = None
) -> EligibleLeaders:
    """Return each partition's eligible leader replicas (ELR) and last known ELR (KIP-966). The
    result is empty if the brokers are older than Kafka 3.8.
    """
    found: EligibleLeaders = {}

    def read(answer: DescribeTopicPartitionsResponse) -> Cursor | None:
        for topic in answer.topics:
            if topic.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                check(topic.error_code, f"topic {topic.name}")
            for each in topic.partitions:
                replicas = each.eligible_leader_replicas or [], each.last_known_elr or []
                found[TopicPartition(topic.name or "", each.partition_index)] = replicas
        return answer.next_cursor

    cursor, deadline = None, admin._deadline(timeout_ms)
    while topics:
        names = [TopicRequest(name=name) for name in topics]
        request = DescribeTopicPartitionsRequest(topics=names, cursor=cursor)
        try:
            cursor = await admin._ask(request, DescribeTopicPartitionsResponse, read, deadline)
        except BrokerError as error:
            if error.code is not ErrorCode.UNSUPPORTED_VERSION:
                raise
        topics = [name for name in topics if cursor and name >= cursor.topic_name]
    return found
