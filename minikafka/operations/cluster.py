"""What a cluster is made of: its brokers, also those that are down, and its controller."""

from __future__ import annotations

from functools import partial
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


async def describe_brokers(survey: Survey, node_id: int) -> tuple[str, list[Broker]]:
    """The cluster's id and its brokers, as this one has them. ClientError if it does not answer."""
    cluster = await _describe_cluster(survey, node_id)
    return cluster.cluster_id, _brokers(cluster)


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


async def _describe_cluster(survey: Survey, node_id: int | None = None) -> ClusterDescription:
    describe = partial(survey.admin.describe_cluster, node_id=node_id, timeout_ms=survey.timeout_ms)
    try:
        return await describe(include_fenced=True)
    except BrokerError as error:
        if not _is_unsupported(error):
            raise
    return await describe()


def _is_unsupported(error: ClientError) -> bool:
    return isinstance(error, BrokerError) and error.code is ErrorCode.UNSUPPORTED_VERSION


def _brokers(cluster: ClusterDescription) -> list[Broker]:
    return [Broker(*node, node.node_id in cluster.fenced_ids) for node in sorted(cluster.nodes)]
