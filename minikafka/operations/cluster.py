"""What a cluster is made of: its brokers, also those that are down, and its controller."""

from __future__ import annotations

from typing import NamedTuple

from minikafka.operations.survey import Survey
from minikafka_client import (
    BrokerError,
    ClientError,
    ClusterDescription,
    ErrorCode,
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
    return _brokers(await _describe_cluster(survey))


async def cluster_overview(survey: Survey) -> ClusterOverview:
    """The brokers and the quorum. ClientError if no broker answers.

    In the place of the controller, Metadata and DescribeCluster name any living broker (KIP-590).
    """
    cluster = await _describe_cluster(survey)
    quorum, controller_id = None, None
    try:
        quorum = await survey.admin.describe_quorum(timeout_ms=survey.timeout_ms)
        controller_id = quorum.leader_id
    except ClientError as error:
        if _is_unsupported(error):  # with ZooKeeper the controller is the one that is named
            controller_id = cluster.controller_id
        else:
            survey.miss("quorum", error)
    return ClusterOverview(cluster.cluster_id, controller_id, _brokers(cluster), quorum)


async def _describe_cluster(survey: Survey) -> ClusterDescription:
    admin = survey.admin
    try:
        return await admin.describe_cluster(include_fenced=True, timeout_ms=survey.timeout_ms)
    except BrokerError as error:
        if not _is_unsupported(error):
            raise
    return await admin.describe_cluster(timeout_ms=survey.timeout_ms)


def _is_unsupported(error: ClientError) -> bool:
    return isinstance(error, BrokerError) and error.code is ErrorCode.UNSUPPORTED_VERSION


def _brokers(cluster: ClusterDescription) -> list[Broker]:
    return [Broker(*node, node.node_id in cluster.fenced_ids) for node in sorted(cluster.nodes)]
