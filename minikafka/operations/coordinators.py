"""Builds a complete list of groups or transactions by querying all brokers, because each broker
lists only the groups and transactions that it coordinates.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TypeVar

from minikafka.operations.survey import Survey
from minikafka.operations.topics import partition_name
from minikafka_client import ClientError, TopicDescription, TopicPartition

T = TypeVar("T")


async def list_from_coordinators(
    survey: Survey, topic: str, item_name: str, call: Callable[[int, float], Awaitable[list[T]]]
) -> list[T]:
    """List groups or transactions by running the request `call(broker_id, timeout_ms)` on every
    live broker and concatenating the results.

    `topic` is the internal topic that stores them, and `item_name` is a plural noun for messages,
    such as "groups". Failed requests are recorded in `survey`. So are leaderless partitions of
    `topic`, whose contents no broker can list, provided that the client may describe the topic.
    """
    admin, timeout_ms = survey.admin, survey.timeout_ms
    try:
        cluster = await admin.describe_cluster(timeout_ms=timeout_ms)
        described = (await admin.describe_topics([topic], timeout_ms=timeout_ms))[topic]
    except ClientError as error:
        survey.record_gap(item_name, error)
        return []
    if isinstance(described, TopicDescription):
        for number, state in described.partitions.items():
            if state.leader < 0:
                name = partition_name(TopicPartition(topic, number))
                survey.record_gap(
                    name, f"no leader, so the {item_name} stored in this partition are missing"
                )
    lists = await survey.each_broker(sorted(node.node_id for node in cluster.nodes), call)
    return [each for listed in lists.values() for each in listed]
