"""The faults for a cluster under load. Each one picks a node, disrupts it and then restores it."""

import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.hosts.namespaces import Network
from harness.waiting import wait_until

PAUSE_S = 15.0
CUT_S = 12.0  # This exceeds the broker session timeout, so the majority fences the isolated node.
# After this time, the writers have reported all acknowledgements from before a fault.
_ON_THE_WAY_S = 0.3


class FaultTarget(NamedTuple):
    """The target of a fault. `progress` returns each writer's number of acknowledged records."""

    cluster: RunningCluster
    topic: str
    network: Network | None
    progress: Callable[[], Sequence[int]]


class Fault(NamedTuple):
    """A named fault. `inject` injects and heals it, and returns once writes succeed again."""

    name: str
    inject: Callable[[FaultTarget], None]


def wait_for_acknowledgements(scene: FaultTarget) -> None:
    """Wait until every writer has received new acknowledgements."""
    time.sleep(_ON_THE_WAY_S)
    before = scene.progress()
    wait_until(
        scene.progress,
        lambda counts: all(now > then for now, then in zip(counts, before, strict=True)),
        what=f"more acknowledgements than {before}",
        timeout_s=120,
    )


def leader(scene: FaultTarget) -> Node:
    return scene.cluster.leader(scene.topic)


def controller(scene: FaultTarget) -> Node:
    return scene.cluster.controller()


def follower(scene: FaultTarget) -> Node:
    """Return a follower of the first partition, if possible not the active controller."""
    others = scene.cluster.others(leader(scene))
    active = controller(scene)
    return next((node for node in others if node is not active), others[0])


def _kill(victim: Callable[[FaultTarget], Node]) -> Callable[[FaultTarget], None]:
    def inject(scene: FaultTarget) -> None:
        node = victim(scene)
        node.kill()
        wait_for_acknowledgements(scene)
        node.spawn()

    return inject


def _kill_all(scene: FaultTarget) -> None:
    scene.cluster.kill()
    scene.cluster.start()
    wait_for_acknowledgements(scene)


def _pause(victim: Callable[[FaultTarget], Node]) -> Callable[[FaultTarget], None]:
    def inject(scene: FaultTarget) -> None:
        node = victim(scene)
        node.pause()
        time.sleep(PAUSE_S)
        node.resume()
        wait_for_acknowledgements(scene)

    return inject


def _cut(
    victim: Callable[[FaultTarget], Node], *, hears: bool, is_heard: bool, by_clients: bool
) -> Callable[[FaultTarget], None]:
    """Return a fault that isolates a node from its peers. With `by_clients`, clients still reach
    it.
    """

    def inject(scene: FaultTarget) -> None:
        network = scene.network
        assert network is not None, "cuts need network namespaces"
        node = victim(scene)
        others = [other.host for other in scene.cluster.others(node)]
        for other in others if by_clients else [*others, network.outside]:
            if not is_heard:
                network.drop(node.host, other)
            if not hears:
                network.drop(other, node.host)
        time.sleep(CUT_S)
        network.heal()
        wait_for_acknowledgements(scene)

    return inject


KILLS = (
    Fault("kill -9 the leader", _kill(leader)),
    Fault("kill -9 the controller", _kill(controller)),
    Fault("kill -9 a follower", _kill(follower)),
    Fault("kill -9 all at once", _kill_all),
)
PAUSES = (
    Fault("pause the leader for 15 s", _pause(leader)),
    Fault("pause the controller for 15 s", _pause(controller)),
    Fault("pause a follower for 15 s", _pause(follower)),
)
CUTS = tuple(
    Fault(
        f"isolate {name} from {'its peers' if by_clients else 'peers and clients'}, {way}",
        _cut(victim, hears=hears, is_heard=is_heard, by_clients=by_clients),
    )
    for way, hears, is_heard in (
        ("both directions", False, False),
        ("outgoing packets only", True, False),
        ("incoming packets only", False, True),
    )
    for name, victim in (("the leader", leader), ("the controller", controller))
    for by_clients in (True, False)
)
