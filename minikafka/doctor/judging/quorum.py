"""Whether a node can reach a majority of the voters that its settings name."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.host import ANOTHER_CLUSTER, cluster_id_of
from minikafka.doctor.judging.way import obstacle_text
from minikafka.doctor.observations import ANOTHER_NODE, Address, Host, Visit

if TYPE_CHECKING:
    from minikafka.settings.broker import BrokerSettings


def judge_quorum(
    settings: BrokerSettings,
    host: Host,
    voters: Mapping[Address, int | None],
    visits: Mapping[Address, Visit],
) -> Iterator[Finding]:
    """`voters` has the id that each address is meant to have; None for a bootstrap server."""
    is_static = bool(settings.controller_quorum_voters)
    key = f"controller.quorum.{'voters' if is_static else 'bootstrap.servers'}"
    cluster_id = cluster_id_of(host)
    yield from _other_clusters(host, visits, cluster_id)
    troubles = {
        address: trouble
        for address, voter_id in voters.items()
        if (trouble := _trouble(visits[address], voter_id, cluster_id)) is not None
    }
    has_leader = any(visits[each].leader_id >= 0 for each in voters if each not in troubles)
    is_down = host.process is None
    if is_down and settings.is_controller:
        # Its own vote comes with its start.
        own_ports = {each.port for each in settings.controller_listeners()}
        troubles = {
            address: trouble
            for address, trouble in troubles.items()
            if voters[address] not in (None, settings.node_id) or address.port not in own_ports
        }
    told = "; ".join(
        f"{'' if voters[at] is None else f'voter {voters[at]} '}at {at} {text}"
        for at, text in troubles.items()
    )
    remedy = (
        f"Start the voters that are down, and check that {key} has the host and port of each "
        "one's controller listener, the same on every node."
    )
    subjects = tuple(map(str, troubles))
    if troubles and not has_leader and (not is_static or 2 * len(troubles) >= len(voters)):
        problem = (
            f"No majority of the voters can be reached, so the node's port stays closed: {told}."
        )
        yield Finding("no-majority", problem, remedy, subjects)
    elif troubles:
        yield Finding(
            "voter-unreachable", f"Not all of {key} is in order: {told}.", remedy, subjects
        )
    elif voters and not has_leader and not is_down:
        yield Finding(
            "no-majority",
            "The controllers that can be reached have no leader: they lack a majority of the "
            "voters, so the node's port stays closed.",
            f"{remedy} The node's log says whom it waits for.",
        )


def _trouble(visit: Visit, voter_id: int | None, cluster_id: str | None) -> str | None:
    """The end of a sentence on what is at a voter's address in its place."""
    if visit.obstacle is not None:
        return f"fails, {obstacle_text(visit)}"
    if not visit.is_controller:
        return "is a broker's listener, not a controller's"
    if None not in (visit.cluster_id, cluster_id) and visit.cluster_id != cluster_id:
        return "is of another cluster"
    if None not in (visit.node_id, voter_id) and visit.node_id != voter_id:
        return f"is {'another node' if visit.node_id == ANOTHER_NODE else f'node {visit.node_id}'}"
    return None


def _other_clusters(
    host: Host, visits: Mapping[Address, Visit], cluster_id: str | None
) -> Iterator[Finding]:
    for visit in visits.values():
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
