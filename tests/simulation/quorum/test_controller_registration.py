"""A controller still registers if it starts while the other voters cannot write (KIP-919)."""

import asyncio

from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.combined.storage_faults import PLENTY_BYTES, leave_free
from minikafka.sim.loop import simulation


async def restart_while_the_leaders_disk_is_full(cluster: SimCluster) -> None:
    await cluster.start(0.01)
    await asyncio.sleep(3)
    _, leader = max(cluster.metadata.leaders.items())
    follower = leader % 3 + 1
    others = [node for node_id, node in cluster.nodes.items() if node_id != follower]
    controllers = cluster.metadata.image.controllers
    before = controllers[follower].incarnation_id

    for node in others:
        leave_free(node, 0)
    cluster.nodes[follower].crash(power=False)
    await asyncio.sleep(3)
    assert controllers[follower].incarnation_id == before

    for node in others:
        leave_free(node, PLENTY_BYTES)
    await asyncio.sleep(5)
    assert controllers[follower].incarnation_id != before


def test_controller_registers_once_the_leader_has_disk_space() -> None:
    with simulation(limit_s=60) as loop:
        cluster = SimCluster(loop, ClusterParameters("3", {}))
        loop.run_until_complete(restart_while_the_leaders_disk_is_full(cluster))
