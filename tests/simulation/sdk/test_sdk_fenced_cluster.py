"""The SDK does not rely on the fenced brokers that Metadata lists if no broker is active."""

import asyncio

import pytest

from minikafka.experiments.lab.simulated_cluster import SimulatedCluster, simulate
from minikafka_client import Admin

pytestmark = pytest.mark.usefixtures("quiet")


async def fence_all(cluster: SimulatedCluster) -> tuple[str, str]:
    """Let broker 1 learn that all brokers are fenced, cut it off, and return the link's ends."""
    for node_id in (2, 3):
        cluster.nodes[node_id].crash(power=False)
    link = cluster.host(1), cluster.host(cluster.active_controller())
    server = cluster.nodes[1].broker._server
    server.request_fencing(is_wanted=True)  # A broker does this if its disk stalls.
    await asyncio.sleep(15)
    cluster.loop.network.cut(*link)
    server.request_fencing(is_wanted=False)
    return link


def test_client_leaves_a_broker_that_believes_all_to_be_fenced() -> None:
    async def scenario(cluster: SimulatedCluster) -> None:
        await fence_all(cluster)
        cluster.nodes[2].start()
        await asyncio.sleep(5)
        async with Admin(cluster.bootstrap) as admin:
            assert [node.node_id for node in (await admin.describe_cluster()).nodes] == [2]

    simulate(scenario, topology="1+3")


def test_listing_does_not_wait_for_brokers_that_stay_down() -> None:
    async def scenario(cluster: SimulatedCluster) -> None:
        async with Admin(cluster.bootstrap) as admin:
            link = await fence_all(cluster)
            cluster.loop.call_later(2, cluster.loop.network.heal, *link)
            assert await admin.list_groups() == []

    simulate(scenario, topology="1+3")
