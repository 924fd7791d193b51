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
    "There is no majority of the voters, without which a node keeps its port closed"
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
            name = "the one" if voter.node_id is None else f"voter {voter.node_id}"
            troubles[str(voter.visit.address)] = f"{name} at {voter.visit.address} {trouble}"
    told = "; ".join(troubles.values())
    remedy = (
        f"Start the voters that are down, and check that {key} has the host and port of each "
        "one's controller listener, the same on every node."
    )
    if any(each.visit.obstacle in _OF_SECURITY for each in voters):
        remedy = (
            "Give every node the same protocol for the controller listener in "
            "listener.security.protocol.map, stores that trust each other, and a login that the "
            "voters accept (sasl.mechanism.controller.protocol, the listener's sasl.jaas.config)."
        )
    if troubles and not has_leader and (not is_static or 2 * len(troubles) >= len(voters)):
        yield Finding("no-majority", f"{_NO_MAJORITY}: {told}.", remedy, tuple(troubles))
    elif troubles:
        problem = f"Not all of {key} can be reached: {told}."
        yield Finding("voter-unreachable", problem, remedy, tuple(troubles))
    elif voters and not has_leader and host.process is not None:
        problem = f"{_NO_MAJORITY}: the controllers that answer have no leader."
        yield Finding("no-majority", problem, f"{remedy} The node's log says whom it waits for.")


def _trouble(visit: Visit, voter_id: int | None, cluster_id: str | None) -> str | None:
    """Describe what is wrong at a voter's address as the end of a sentence, or return None."""
    if visit.obstacle is not None:
        return f"is of no use, for {obstacle_text(visit)}"
    if not visit.is_controller:
        return "is a broker's listener, not a controller's"
    if None not in (visit.cluster_id, cluster_id) and visit.cluster_id != cluster_id:
        return "is of another cluster"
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
                f"{path}/meta.properties is of cluster {cluster_id}, and the controller at "
                f"{visit.address} of another cluster, {visit.cluster_id}.",
                f"{ANOTHER_CLUSTER} If it is the other voters that are new, they were empty and "
                "have elected each other as a new cluster: keep this node's data, empty theirs, "
                'and see "From one node to three" in docs/operating.md.',
                (path,),
            )
            return
