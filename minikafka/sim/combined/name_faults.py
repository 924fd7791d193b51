"""Makes the nodes' host names resolve slowly, not at all, or to other nodes.

A name is looked up only for a new connection, so each fault also restarts nodes or resets their
connections.

A lookup can also hang. A cluster must start even while all its lookups stay slow.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from itertools import combinations
from typing import Final

from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.cluster.parameters import Random, between, pick
from minikafka.sim.combined.redeployments import (
    describe_unfenced,
    restart,
    rotated_hosts,
    some_nodes,
    stopped,
)
from minikafka.sim.combined.world import World
from minikafka.sim.name_service import LookupFault
from minikafka.sim.node import BrokerNode

_HANG_S: Final = 8.0
"""How long a resolver waits for name servers that do not answer."""


async def slow_names(world: World, random: Random) -> None:
    await _suffer(world, random, _some_names(world, random, delay_s=between(random, 0.05, 3.0)))


async def failing_names(world: World, random: Random) -> None:
    delay_s = pick(random, (0.0, 0.0, _HANG_S))
    await _suffer(world, random, _some_names(world, random, delay_s=delay_s, fails=True))


async def stale_names(world: World, random: Random) -> None:
    """Let names lead to other nodes, as cached answers do after addresses have been reused."""
    hosts = rotated_hosts(world, some_nodes(world, random, at_least=2))
    stale = {host: world.cluster.nodes[node_id].machine for node_id, host in hosts.items()}
    for host, machine in stale.items():
        world.log_event(f"the name {host} leads to {machine.name}")
    await _suffer(world, random, LookupFault(stale, _some_askers(world, random), stale=stale))


def _some_askers(world: World, random: Random) -> list[str] | None:
    machines = [world.cluster.nodes[each].machine.name for each in some_nodes(world, random)]
    return pick(random, (None, machines))


def _some_names(
    world: World, random: Random, *, delay_s: float, fails: bool = False
) -> LookupFault:
    names = [world.cluster.nodes[each].host for each in some_nodes(world, random)]
    world.log_event(f"lookups of {names} {'fail' if fails else 'end'} after {delay_s:.2f} s")
    return LookupFault(names, _some_askers(world, random), delay_s, fails)


async def _suffer(world: World, random: Random, fault: LookupFault) -> None:
    with world.loop.name_service.suffering(fault):
        if random() < 0.5:
            async with stopped(world, random, some_nodes(world, random)):
                pass
        else:
            for one, other in combinations(world.loop.machines, 2):
                world.loop.network.reset(one, other)
        await asyncio.sleep(0.1 + 2 * random())
    world.log_event(f"the names {list(fault.names)} are right again")


# -- faults that do not end -----------------------------------------------------------------------


async def start_with_slow_names(world: World, random: Random) -> None:
    """Restart nodes while each of their lookups takes longer than a request to a voter may take."""
    nodes = world.cluster.nodes.values()
    timeout_s = int(world.cluster.parameters.settings["controller.quorum.request.timeout.ms"]) / 1e3
    fault = LookupFault(
        names=[node.host for node in nodes],
        askers=[node.machine.name for node in nodes],
        delay_s=(1.1 + random()) * timeout_s,
    )
    world.log_event(f"the nodes' lookups take {fault.delay_s:.2f} s from now on")
    with world.loop.name_service.suffering(fault):
        await restart(world, random, some_nodes(world, random))
        await world.cluster.until(RECOVERY_TIMEOUT_S, world.describe_unrecovered)


@asynccontextmanager
async def unresolvable(world: World, node: BrokerNode, random: Random) -> AsyncIterator[None]:
    """Stop a node and let the lookups of its name hang, as with a stopped container."""
    node_id = node.settings.node_id
    with world.loop.name_service.suffering(LookupFault([node.host], None, _HANG_S, fails=True)):
        async with stopped(world, random, [node_id]):
            # A partition must wait for this broker if the others crash while it is in the ISR.
            await world.cluster.until(
                RECOVERY_TIMEOUT_S, partial(describe_unfenced, world, node_id)
            )
            others = [each for each in some_nodes(world, random) if each != node_id]
            async with stopped(world, random, others):
                pass
            yield
