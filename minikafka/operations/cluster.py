"""Describes a cluster's brokers, including those that are down, and its active controller."""

from collections.abc import Collection
from typing import Final, NamedTuple

from minikafka.operations.errors import is_unsupported
from minikafka.operations.liveness import describe_with_fenced
from minikafka.operations.survey import CONTROLLER, Survey
from minikafka_client import (
    ClientError,
    ClusterDescription,
    QuorumDescription,
    Timeout,
)

SILENT_CONTROLLER: Final = "no response in time: the controller is not responding"
"""Replaces the SDK's message, which names the broker that only forwarded the request."""


class Broker(NamedTuple):
    """A registered broker. A broker is fenced while it is down or still starting."""

    node_id: int
    host: str
    port: int
    rack: str | None
    is_fenced: bool


class ClusterOverview(NamedTuple):
    """A cluster's id, brokers and metadata quorum. `controller_id` is the id of the active
    controller, or None if unknown.
    """

    cluster_id: str
    controller_id: int | None
    brokers: list[Broker]
    quorum: QuorumDescription | None


async def list_brokers(survey: Survey) -> list[Broker]:
    """Return the registered brokers, sorted by id. Raises ClientError if no broker responds.

    A cluster that is older than Kafka 4.0 reports only the brokers that are running.
    """
    return _brokers(await describe_with_fenced(survey.admin, timeout_ms=survey.timeout_ms))


async def describe_brokers(survey: Survey, node_id: int) -> tuple[str, list[Broker]]:
    """Return the cluster id and the brokers as reported by one broker.

    Raises ClientError if that broker does not respond.
    """
    cluster = await describe_with_fenced(survey.admin, node_id, survey.timeout_ms)
    return cluster.cluster_id, _brokers(cluster)


async def describe_quorum(survey: Survey) -> QuorumDescription:
    """Return the state of the metadata quorum, as reported by the active controller.

    Raises ClientError on failure, in particular Timeout if the quorum has no majority.
    """
    return await survey.request(lambda ms: survey.admin.describe_quorum(timeout_ms=ms), CONTROLLER)


async def cluster_overview(survey: Survey) -> ClusterOverview:
    """Return the cluster's brokers and quorum. Raises ClientError if no broker responds.

    The controller id comes from the quorum, because Metadata and DescribeCluster report an
    arbitrary live broker as the controller (KIP-590).
    """
    cluster = await describe_with_fenced(survey.admin, timeout_ms=survey.timeout_ms)
    quorum, controller_id = None, None
    try:
        quorum = await describe_quorum(survey)
        controller_id = quorum.leader_id
    except ClientError as error:
        if is_unsupported(error):  # A ZooKeeper-based cluster reports its real controller.
            controller_id = cluster.controller_id
        else:
            is_silent = isinstance(error, Timeout)
            survey.record_gap("quorum", Timeout(SILENT_CONTROLLER) if is_silent else error)
    return ClusterOverview(cluster.cluster_id, controller_id, _brokers(cluster), quorum)


def _brokers(cluster: ClusterDescription) -> list[Broker]:
    return [Broker(*node, node.node_id in cluster.fenced_ids) for node in sorted(cluster.nodes)]


def broker_names(broker_ids: Collection[int]) -> str:
    """Name brokers as in "broker 4" or "brokers 4, 5"."""
    return f"broker{'s' * (len(broker_ids) > 1)} {', '.join(map(str, sorted(broker_ids)))}"
