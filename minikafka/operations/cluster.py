"""What a cluster is made of: its brokers, also those that are down, and its controller."""

from __future__ import annotations

from typing import NamedTuple

from minikafka.operations.errors import is_unsupported
from minikafka.operations.roll_call import describe_with_fenced
from minikafka.operations.survey import CONTROLLER, Survey
from minikafka_client import (
    ClientError,
    ClusterDescription,
    QuorumDescription,
)


class Broker(NamedTuple):
    """A registered broker. It is fenced while it is down or has not finished its start."""

    node_id: int
    host: str
    port: int
    rack: str | None
    is_fenced: bool


class ClusterOverview(NamedTuple):
    """`controller_id` is the leader of the quorum, None if that is unknown."""

    cluster_id: str
    controller_id: int | None
    brokers: list[Broker]
    quorum: QuorumDescription | None


async def list_brokers(survey: Survey) -> list[Broker]:
    """The brokers by id; before Kafka 4.0 only those that are up. ClientError if none answers."""
    return _brokers(await describe_with_fenced(survey.admin, timeout_ms=survey.timeout_ms))


async def describe_brokers(survey: Survey, node_id: int) -> tuple[str, list[Broker]]:
    """The cluster's id and its brokers, as this one has them. ClientError if it does not answer."""
    cluster = await describe_with_fenced(survey.admin, node_id, survey.timeout_ms)
    return cluster.cluster_id, _brokers(cluster)


async def describe_quorum(survey: Survey) -> QuorumDescription:
    """As its leader sees it. Raises ClientError; Timeout without a majority."""
    return await survey.answer(lambda ms: survey.admin.describe_quorum(timeout_ms=ms), CONTROLLER)


async def cluster_overview(survey: Survey) -> ClusterOverview:
    """The brokers and the quorum. ClientError if no broker answers.

    In the place of the controller, Metadata and DescribeCluster name any living broker (KIP-590).
    """
    cluster = await describe_with_fenced(survey.admin, timeout_ms=survey.timeout_ms)
    quorum, controller_id = None, None
    try:
        quorum = await describe_quorum(survey)
        controller_id = quorum.leader_id
    except ClientError as error:
        if is_unsupported(error):  # with ZooKeeper the controller is the one that is named
            controller_id = cluster.controller_id
        else:
            survey.miss("quorum", error)
    return ClusterOverview(cluster.cluster_id, controller_id, _brokers(cluster), quorum)


def _brokers(cluster: ClusterDescription) -> list[Broker]:
    return [Broker(*node, node.node_id in cluster.fenced_ids) for node in sorted(cluster.nodes)]
