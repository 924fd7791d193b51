"""Detects the addresses that nodes advertise to each other and that do not lead to them."""

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.connection import (
    describe_other_node,
    may_have_stopped,
    obstacle_text,
    responding_bootstrap_brokers,
    stopped_or_unreachable,
)
from minikafka.doctor.observations import (
    ANOTHER_NODE,
    ConnectionPath,
    ControllerAddress,
    Obstacle,
    Probe,
)

_OF_SECURITY: Final = (Obstacle.WANTS_TLS, Obstacle.WANTS_LOGIN)
_EFFECT: Final = "Nodes and tools that use this address cannot reach that controller."
_REMEDY: Final = (
    "Check where the host name leads. If the address is wrong, set the {listener} entry in "
    "advertised.listeners of node {node_id} to the host and port at which the other nodes can "
    "reach it, and restart that node."
)


def judge_controller_addresses(
    addresses: Sequence[ControllerAddress], cluster_id: str | None, running: Collection[int] = ()
) -> Iterator[Finding]:
    """Yield a diagnosis for each controller address that leads to another node, and for each that
    leads nowhere although its controller runs.

    `running` holds the ids of further controllers that are known to run.
    """
    reached = {each.node_id for each in addresses if _is_confirmed(each, cluster_id)}
    for node_id, probe, is_fetching in addresses:
        advertisement = f"Controller {node_id} advertises {probe.address}"
        remedy = _REMEDY.format(listener="controller listener's", node_id=node_id)
        at = (str(probe.address),)
        if probe.obstacle is None:
            if other := _other_node(probe, node_id, cluster_id):
                problem = f"{advertisement}, but {other}. {_EFFECT}"
                yield Finding("controller-address-elsewhere", problem, remedy, at)
        # The checks of the quorum report a controller that is down.
        elif is_fetching or node_id in reached or node_id in running:
            problem = f"{advertisement}, where {obstacle_text(probe)}. {_EFFECT}"
            yield Finding("controller-address-unreachable", problem, remedy, at)


def visible_to_client(
    addresses: Sequence[ControllerAddress], cluster_id: str | None
) -> list[ControllerAddress]:
    """Return the results that hold for the nodes too, although a client's machine observed them.

    Controllers are often in a network that clients cannot reach. A failure therefore counts only
    if the address of some controller works from here. A client has no credentials for them either.
    """
    if any(_works(each, cluster_id) for each in addresses):
        return [each for each in addresses if each.probe.obstacle not in _OF_SECURITY]
    return [e for e in addresses if e.probe.is_controller and e.probe.cluster_id == cluster_id]


def _works(address: ControllerAddress, cluster_id: str | None) -> bool:
    if address.probe.obstacle is not None:
        return address.probe.obstacle in _OF_SECURITY
    return _other_node(address.probe, address.node_id, cluster_id) is None


def _is_confirmed(address: ControllerAddress, cluster_id: str | None) -> bool:
    probe = address.probe
    return probe.node_id == address.node_id and not _other_node(probe, address.node_id, cluster_id)


def _other_node(probe: Probe, node_id: int, cluster_id: str | None) -> str | None:
    if None not in (probe.cluster_id, cluster_id) and probe.cluster_id != cluster_id:
        return f"a node of another cluster responds there ({probe.cluster_id})"
    if probe.cluster_id is not None and not probe.is_controller:
        return "that address is a broker listener"
    if probe.node_id == ANOTHER_NODE:
        return "another controller responds there"
    return (
        None if probe.node_id in (None, node_id) else f"controller {probe.node_id} responds there"
    )


def judge_inter_broker_addresses(path: ConnectionPath, listener: str) -> Iterator[Finding]:
    """Yield a diagnosis for each wrong address that a broker advertises to the other brokers."""
    if not responding_bootstrap_brokers(path):
        return
    for broker_id, probe in path.advertised.items():
        remedy = _REMEDY.format(listener=listener, node_id=broker_id)
        if may_have_stopped(path, broker_id):
            yield stopped_or_unreachable(broker_id, probe, remedy)
            continue
        if probe.obstacle is not None:
            code, evidence = "advertised-unreachable", f"where {obstacle_text(probe)}"
        elif other := describe_other_node(path, broker_id, probe):
            code, evidence = "advertised-elsewhere", f"but {other}"
        else:
            continue
        yield Finding(
            code,
            f"Broker {broker_id} advertises {probe.address} to the other brokers, {evidence}. "
            "They cannot replicate the partitions that it leads.",
            remedy,
            (str(probe.address),),
        )
