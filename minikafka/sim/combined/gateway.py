"""A short failure of a gateway, such as a service mesh, that carries all traffic between the nodes.

To a controller, each broker then looks like a killed container. Clients still reach the brokers, so
a leader that was fenced would lose the records that it acknowledges with `acks=1` meanwhile
(docs/design/quorum.md#shared-failures).

Nobody may be fenced if the connections between the nodes close, and the network is then silent or
refuses connections for less than a session.
"""

import asyncio
from itertools import combinations
from typing import Final
from unittest.mock import patch

from minikafka.server.controller_core.nodes.sessions import MIN_ABSENCE_MS
from minikafka.server.controller_runtime.liveness import LAST_RETRY_S, REFUSED_AGAIN_S
from minikafka.server.metadata.image import MetadataImage
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.combined.world import Action, World

NOBODY_FENCED: Final = "a network failure that is shorter than a session fences no broker"
_SPREAD_S: Final = 0.3
"""How far apart the links recover. The whole outage must be well within a session."""


async def outage(fail: Action, world: World, random: Random) -> None:
    """Let the network `fail` for a moment, and check that nobody is fenced."""
    await asyncio.sleep(2 * LAST_RETRY_S)  # The controllers reconnect after the earlier faults.
    cluster, fenced = world.cluster, set[int]()
    if world.describe_unrecovered():
        return
    processes = {node: node.broker for node in cluster.nodes.values()}

    def note_fenced(image: MetadataImage, _: object) -> None:
        fenced.update(broker_id for broker_id, broker in image.brokers.items() if broker.fenced)

    cluster.metadata.after.append(note_fenced)
    await fail(world, random)
    await asyncio.sleep(2.0)  # A fencing is committed only when the quorum works again.
    cluster.metadata.after.remove(note_fenced)
    # A crash or a disk error that an earlier fault has prepared can strike at any time.
    if all(node.broker is process and node.is_serving for node, process in processes.items()):
        world.findings.require(not fenced, NOBODY_FENCED, f"brokers {sorted(fenced)} were fenced")


async def refuse_for_one_broker(world: World, random: Random) -> None:
    """Imitate a proxy that restarts, whose broker looks exactly like a killed process."""
    network, nodes = world.loop.network, world.cluster.nodes
    name = pick(random, [each for each in nodes.values() if each.settings.is_broker]).machine.name
    servers = [server for (host, _), server in network.servers.items() if host == name]
    world.log_event(f"the proxy of {name} closes its connections and refuses new ones")
    for server in servers:
        server.is_suspended = True
    for node in nodes.values():
        network.reset(name, node.machine.name)
    await asyncio.sleep(5 * REFUSED_AGAIN_S)
    for server in servers:
        server.is_suspended = False
    world.log_event("the proxy works again")


async def close_and_stay_silent(world: World, random: Random) -> None:
    """Imitate a gateway that carries all connections between the nodes."""
    network = world.loop.network
    links = list(combinations((node.machine.name for node in world.cluster.nodes.values()), 2))
    world.log_event("the gateway between the nodes closes its connections and is silent")
    for link in links:
        network.cut(*link, lose=True)
    await asyncio.sleep(MIN_ABSENCE_MS / 1000)
    # TCP's backoff could double the outage, which would then outlast the short simulated sessions.
    with patch.object(network, "backs_off", False):
        for link in sorted(links, key=lambda _: random()):
            await asyncio.sleep(_SPREAD_S / len(links))
            network.heal(*link)
    world.log_event("the gateway works again")
