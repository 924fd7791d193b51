"""Checks whether a node can reach a majority of the voters in its settings."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Final

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.connection import obstacle_text
from minikafka.doctor.judging.host import ANOTHER_CLUSTER, cluster_id_of, judge_own_port
from minikafka.doctor.judging.wording import command, named
from minikafka.doctor.observations import ANOTHER_NODE, Host, Obstacle, Probe, Voter
from minikafka.text.cluster_ids import BACKSLASH_ADVICE, differ_only_in_backslashes

if TYPE_CHECKING:
    from minikafka.server.settings.broker import BrokerSettings

_NO_MAJORITY: Final = (
    "A majority of the voters is not available, so the node keeps its client port closed"
)
_PERMISSIONS: Final = (
    "On every controller, super.users must list the principals with which all voters connect to "
    "the controller listener, because ACLs take effect only once the quorum has a leader. Each "
    "controller's log names the principals that it denies. Restart the controllers after a change."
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
    """Yield a diagnosis for each problem with a node's metadata quorum, such as voters that are
    unreachable, belong to another cluster, or have no leader.

    If the node itself is stopped, it does not count as a missing voter, because it will vote once
    it is started.
    """
    is_static = bool(settings.controller_quorum_voters)
    key = f"controller.quorum.{'voters' if is_static else 'bootstrap.servers'}"
    cluster_id = cluster_id_of(host)
    for voter in voters:
        if differ_only_in_backslashes(cluster_id, voter.probe.cluster_id):
            path = host.directories[0].path
            problem = (
                f"The cluster id in {path}/meta.properties ({cluster_id}) and that of the node at "
                f"{voter.probe.address} ({voter.probe.cluster_id}) differ only in backslashes."
            )
            yield Finding("another-cluster", problem, BACKSLASH_ADVICE, (path,))
            return
    yield from _other_clusters(host, [each.probe for each in voters], cluster_id)
    problems, has_leader = {}, False
    for voter in voters:
        voter_problem = _voter_problem(voter.probe, voter.node_id, cluster_id)
        if voter_problem is None:
            has_leader |= voter.probe.leader_id >= 0
        elif voter.is_own and host.process is None:
            yield from judge_own_port(host, voter.probe)
        else:
            name = "the controller" if voter.node_id is None else f"voter {voter.node_id}"
            problems[str(voter.probe.address)] = f"{name} at {voter.probe.address} {voter_problem}"
    details = "; ".join(problems.values())
    remedy = _remedy(key, voters)
    denying = [str(each.probe.address) for each in voters if each.probe.is_denied]
    # A broker needs no more than an ACL, and its permissions cannot prevent an election.
    if is_denied := settings.is_controller and bool(denying) and not has_leader:
        yield _denied(denying)
    if not is_static and _lacks_initial_voters(settings, host, voters):
        yield _never_formatted(details, tuple(problems))
    elif problems and not has_leader and (not is_static or 2 * len(problems) >= len(voters)):
        yield Finding("no-majority", f"{_NO_MAJORITY}: {details}.", remedy, tuple(problems))
    elif problems:
        problem = f"Some addresses in {key} cannot be reached: {details}."
        yield Finding("voter-unreachable", problem, remedy, tuple(problems))
    elif voters and not has_leader and not is_denied and host.process is not None:
        yield _no_leader(settings, remedy)


def _remedy(key: str, voters: Sequence[Voter]) -> str:
    """Return the advice for voters that cannot be reached. `key` is the setting that lists them."""
    if any(each.probe.obstacle in _OF_SECURITY for each in voters):
        return (
            "Give every node the same security protocol for the controller listener in "
            "listener.security.protocol.map, key stores and trust stores that match, and "
            "credentials that the voters accept (sasl.mechanism.controller.protocol and the "
            "listener's sasl.jaas.config)."
        )
    return (
        f"Start the voters that are down. Check that {key} lists the host and port of each "
        "voter's controller listener and is the same on every node."
    )


def _denied(controllers: Sequence[str]) -> Finding:
    problem = (
        f"The quorum has no leader, and this node's principal lacks permissions on "
        f"{named('controller', controllers)}."
    )
    return Finding("voter-denied", problem, _PERMISSIONS, tuple(controllers))


def _no_leader(settings: BrokerSettings, remedy: str) -> Finding:
    problem = f"{_NO_MAJORITY}: the controllers that respond have no leader."
    remedy += " The node's log names the voters that it is waiting for."
    if settings.authorizer_class_name:  # The voters may accept this node, but deny each other.
        remedy += f" {_PERMISSIONS}"
    return Finding("no-majority", problem, remedy)


def _lacks_initial_voters(settings: BrokerSettings, host: Host, voters: Sequence[Voter]) -> bool:
    """Return whether the dynamic quorum seems to have been started without initial voters.

    That is the case if this node has no metadata, and every controller reports neither voters nor a
    leader. If this node is a controller, refused connections are accepted as evidence too, because
    a new node keeps its ports closed until it learns the cluster id.
    """
    if host.has_metadata or all(each.is_own for each in voters):  # A sole voter formats itself.
        return False
    allowed = (None, Obstacle.REFUSED) if settings.is_controller else (None,)
    return all(
        probe.obstacle in allowed and not probe.nodes and probe.leader_id < 0
        for _, probe, _ in voters
    )


def _never_formatted(details: str, subjects: tuple[str, ...]) -> Finding:
    formatting = command(
        *("storage", "format", "-c", "server.properties", "--cluster-id", "ID"),
        *("--initial-controllers", "VOTERS"),
    )
    return Finding(
        "quorum-not-formatted",
        "This node has no list of voters, and no controller in controller.quorum.bootstrap.servers "
        "provides one. New nodes that were never formatted as a quorum wait for each other "
        f"indefinitely{details and f' ({details})'}.",
        "If all nodes are new, stop them, move their log directories away, and run "
        f"{formatting} on each controller, with the same ID and the same "
        "list of NODE@HOST:PORT:DIRECTORY-ID as VOTERS. "
        f"{command('storage', 'random-uuid')} prints a new id. If this node should join an "
        "existing cluster, delete nothing: start that cluster's voters, or correct "
        "controller.quorum.bootstrap.servers.",
        subjects,
    )


def _voter_problem(probe: Probe, voter_id: int | None, cluster_id: str | None) -> str | None:
    """Describe what is wrong with the node at a voter's address, or return None if nothing is
    wrong. The description is a phrase such as "belongs to another cluster".
    """
    if probe.obstacle is not None:
        return f"is unavailable because {obstacle_text(probe)}"
    if not probe.is_controller:
        return "is a broker's listener, not a controller's"
    if None not in (probe.cluster_id, cluster_id) and probe.cluster_id != cluster_id:
        return "belongs to another cluster"
    if None not in (probe.node_id, voter_id) and probe.node_id != voter_id:
        return f"is {'another node' if probe.node_id == ANOTHER_NODE else f'node {probe.node_id}'}"
    return None


def _other_clusters(
    host: Host, probes: Sequence[Probe], cluster_id: str | None
) -> Iterator[Finding]:
    for probe in probes:
        if probe.is_controller and cluster_id and probe.cluster_id not in (None, cluster_id):
            path = host.directories[0].path
            yield Finding(
                "another-cluster",
                f"{path}/meta.properties belongs to cluster {cluster_id}, but the controller at "
                f"{probe.address} belongs to another cluster ({probe.cluster_id}).",
                f"{ANOTHER_CLUSTER} If the other voters are new, they started with empty logs and "
                "formed a new cluster. In that case, keep this node's data, and move theirs away, "
                "because clients may have written to them. "
                'See "From one node to three" in docs/operating/growing.md.',
                (path,),
            )
            return
