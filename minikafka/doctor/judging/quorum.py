"""Checks whether a node can reach a majority of the voters in its settings."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Final

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.host import ANOTHER_CLUSTER, cluster_id_of, judge_own_port
from minikafka.doctor.judging.way import obstacle_text
from minikafka.doctor.observations import ANOTHER_NODE, Host, Obstacle, Visit, Voter

if TYPE_CHECKING:
    from minikafka.server.settings.broker import BrokerSettings

_NO_MAJORITY: Final = (
    "A majority of the voters is not available, so the node keeps its client port closed"
)
_OF_SECURITY: Final = (
    Obstacle.WANTS_TLS,
    Obstacle.WANTS_NO_TLS,
    Obstacle.TLS_FAILED,
    Obstacle.WANTS_LOGIN,
    Obstacle.LOGIN_FAILED,
)


def judge_quorum(
    settings: BrokerSettings, host: Host, voters: Sequence[Voter]
) -> Iterator[Finding]:
    """Yield findings for voters that are unreachable or belong to another cluster.

    If the examined node is stopped, it does not count as a missing voter, because it will vote once
    it is started.
    """
    is_static = bool(settings.controller_quorum_voters)
    key = f"controller.quorum.{'voters' if is_static else 'bootstrap.servers'}"
    cluster_id = cluster_id_of(host)
    yield from _other_clusters(host, [each.visit for each in voters], cluster_id)
    troubles, has_leader = {}, False
    for voter in voters:
        trouble = _trouble(voter.visit, voter.node_id, cluster_id)
        if trouble is None:
            has_leader |= voter.visit.leader_id >= 0
        elif voter.is_own and host.process is None:
            yield from judge_own_port(host, voter.visit)
        else:
            name = "the controller" if voter.node_id is None else f"voter {voter.node_id}"
            troubles[str(voter.visit.address)] = f"{name} at {voter.visit.address} {trouble}"
    told = "; ".join(troubles.values())
    remedy = (
        f"Start the voters that are down. Check that {key} lists the host and port of each "
        "voter's controller listener and is the same on every node."
    )
    if any(each.visit.obstacle in _OF_SECURITY for each in voters):
        remedy = (
            "Give every node the same security protocol for the controller listener in "
            "listener.security.protocol.map, key stores and trust stores that match, and "
            "credentials that the voters accept (sasl.mechanism.controller.protocol and the "
            "listener's sasl.jaas.config)."
        )
    if troubles and not has_leader and (not is_static or 2 * len(troubles) >= len(voters)):
        yield Finding("no-majority", f"{_NO_MAJORITY}: {told}.", remedy, tuple(troubles))
    elif troubles:
        problem = f"Some addresses in {key} cannot be reached: {told}."
        yield Finding("voter-unreachable", problem, remedy, tuple(troubles))
    elif voters and not has_leader and host.process is not None:
        problem = f"{_NO_MAJORITY}: the controllers that respond have no leader."
        yield Finding(
            "no-majority",
            problem,
            f"{remedy} The node's log names the voters that it is waiting for.",
        )


def _trouble(visit: Visit, voter_id: int | None, cluster_id: str | None) -> str | None:
    """Describe what is wrong at a voter's address as the end of a sentence, or return None."""
    if visit.obstacle is not None:
        return f"is unavailable because {obstacle_text(visit)}"
    if not visit.is_controller:
        return "is a broker's listener, not a controller's"
    if None not in (visit.cluster_id, cluster_id) and visit.cluster_id != cluster_id:
        return "belongs to another cluster"
    if None not in (visit.node_id, voter_id) and visit.node_id != voter_id:
        return f"is {'another node' if visit.node_id == ANOTHER_NODE else f'node {visit.node_id}'}"
    return None


def _other_clusters(
    host: Host, visits: Sequence[Visit], cluster_id: str | None
) -> Iterator[Finding]:
    for visit in visits:
        if visit.is_controller and cluster_id and visit.cluster_id not in (None, cluster_id):
            path = host.directories[0].path
            yield Finding(
                "another-cluster",
                f"{path}/meta.properties belongs to cluster {cluster_id}, but the controller at "
                f"{visit.address} belongs to another cluster ({visit.cluster_id}).",
                f"{ANOTHER_CLUSTER} If the other voters are new, they started with empty logs and "
                "formed a new cluster. In that case, keep this node's data, delete theirs, and "
                'see "From one node to three" in docs/operating.md.',
                (path,),
            )
            return
