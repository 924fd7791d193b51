"""Restarts nodes with other addresses, listeners or roles, or with mistakes that are corrected.

The operator makes one of these changes at a time, but other faults strike meanwhile. Each change
ends with the right settings, after which the cluster must recover without further help.

One, most or all nodes get new, swapped or wrong addresses, get SASL listeners, or lose one of their
roles. Each connection of a node must go to its first controller listener or its inter-broker
listener.
"""

import asyncio
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Any, Final

from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.cluster.deployment import PORTS, Security
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.cluster.quorum_health import describe_unhealthy_quorum
from minikafka.sim.combined.storage_faults import stopped_broker
from minikafka.sim.combined.world import Action, World
from minikafka.sim.loop import SimLoop
from minikafka.sim.node import PORT
from minikafka.sim.runner import Part, Patches

OWN_LISTENERS: Final = "a node connects only to the listeners that its settings name"
_START_TIMEOUT_S: Final = 1.5
_WITHOUT_A_VOTER: Final = ("change voters", "drop controller role", "wrong address")
"""The faults that can leave the quorum without one of its voters until the operator acts."""


async def name_bootstrap_servers(world: World) -> None:
    """Let clients bootstrap from names that follow the brokers to their new addresses."""
    machines = [world.cluster.nodes[each].machine for each in world.brokers]
    records = {f"bootstrap-{machine.name}": machine for machine in machines}
    world.loop.name_service.records |= records
    world.cluster.bootstrap = ",".join(f"{name}:{PORT}" for name in records)


class TwoListeners(Part):
    """Starts the cluster with SASL listeners next to the plaintext listeners that it uses."""

    def __init__(self, world: World) -> None:
        for choices in world.deployment.choices.values():
            choices.security = Security.OFFERED
        world.deployment.write_settings()


class ListenerChoice(Part):
    """Checks each connection that a node opens. Another listener would get its credentials."""

    def __init__(self, world: World) -> None:
        self._findings = world.findings
        self._nodes = {node.machine: node for node in world.cluster.nodes.values()}

    def patches(self) -> Patches:
        return [wrap(SimLoop, "create_connection", self._check)]

    def _check(
        self, connect: Any, loop: SimLoop, factory: Any, host: str, port: int, **options: Any
    ) -> Any:
        if (node := self._nodes.get(loop.current.machine)) is not None:
            settings = node.running_settings
            names = (settings.controller_listener_names[0], settings.inter_broker_listener_name)
            if all(PORTS[name] != port for name in names):
                message = f"{node.machine.name} uses {names}, but connects to {host}:{port}"
                self._findings.violate(OWN_LISTENERS, message)
        return connect(loop, factory, host, port, **options)


def one_at_a_time(change: Action) -> Action:
    async def act(world: World, random: Random) -> None:
        async with world.redeploying:
            await change(world, random)

    return act


# -- restarts -------------------------------------------------------------------------------------


def some_nodes(world: World, random: Random, at_least: int = 1) -> list[int]:
    """Choose a few, most or all of the nodes, in a random order."""
    shuffled = sorted(world.cluster.nodes, key=lambda _: random())
    return shuffled[: max(at_least, pick(random, (1, len(shuffled) // 2 + 1, len(shuffled))))]


@asynccontextmanager
async def stopped(world: World, random: Random, node_ids: Collection[int]) -> AsyncIterator[None]:
    """Stop or kill nodes together. After the block, wait a little for them to serve again."""

    async def stop(node_id: int) -> None:
        async with stopped_broker(world, random, node_id=node_id):
            kept_down[world.cluster.nodes[node_id]] += 1

    kept_down = world.cluster.fault_injector.kept_down
    await asyncio.gather(*map(stop, node_ids))
    yield
    nodes = [world.cluster.nodes[each] for each in node_ids]
    kept_down.subtract(nodes)
    deadline_s = world.loop.now + _START_TIMEOUT_S
    while world.loop.now < deadline_s and not all(node.is_serving for node in nodes):  # noqa: ASYNC110 -- no event signals a start
        await asyncio.sleep(0.05)


async def restart(world: World, random: Random, node_ids: Sequence[int]) -> None:
    """Restart nodes, either together or one after the other."""
    for group in [node_ids] if random() < 0.5 else [[each] for each in node_ids]:
        async with stopped(world, random, group):
            pass


async def _apply_settings(world: World, random: Random) -> None:
    world.deployment.write_settings()
    outdated = [each for each, node in world.cluster.nodes.items() if node.has_outdated_settings]
    await restart(world, random, sorted(outdated, key=lambda _: random()))


# -- addresses ------------------------------------------------------------------------------------


def _lead_nowhere(world: World, random: Random, host: str) -> str:
    """Make `host` an unknown name, or that of a machine that refuses or ignores connections."""
    vacant, unplugged = world.loop.machine("vacant"), world.loop.machine("unplugged")
    unplugged.powered = False
    world.loop.name_service.records[host] = pick(random, (None, vacant, unplugged))
    return host


async def move_nodes(world: World, random: Random) -> None:
    hosts = {each: world.unique("host") for each in some_nodes(world, random)}
    await _give_hosts(world, random, hosts)


async def swap_addresses(world: World, random: Random) -> None:
    await _give_hosts(world, random, rotated_hosts(world, some_nodes(world, random, at_least=2)))


def rotated_hosts(world: World, node_ids: Sequence[int]) -> dict[int, str]:
    """Map each node to the host of the next one."""
    hosts = [world.cluster.nodes[each].host for each in node_ids]
    return dict(zip(node_ids, (*hosts[1:], *hosts[:1]), strict=True))


async def _give_hosts(world: World, random: Random, hosts: dict[int, str]) -> None:
    nodes = world.cluster.nodes
    # A dynamic quorum that keeps its majority tells the other nodes where a controller has gone.
    can_tell = (
        world.cluster.parameters.dynamic_voters
        and all(each not in world.parts for each in _WITHOUT_A_VOTER)
        and all(node.host == node.machine.name for node in nodes.values())
        and 2 * sum(nodes[each].settings.is_controller for each in hosts)
        < sum(node.settings.is_controller for node in nodes.values())
    )
    async with stopped(world, random, hosts):
        for node_id in hosts:
            _lead_nowhere(world, random, nodes[node_id].host)
        for node_id, host in hosts.items():
            world.log_event(f"{nodes[node_id].machine.name} gets the address {host}")
            nodes[node_id].host = host
            world.loop.name_service.records[host] = nodes[node_id].machine
        world.deployment.write_settings()
    if not can_tell:
        await _apply_settings(world, random)


async def wrong_address(world: World, random: Random) -> None:
    """Make the same kind of mistake on some nodes, as a shared template does, and correct it."""

    def wrong_host(node_id: int) -> str:
        others = [node.host for each, node in world.cluster.nodes.items() if each != node_id]
        if others and leads_to_a_node:
            return pick(random, others)
        return _lead_nowhere(world, random, world.unique("typo"))

    choices, leads_to_a_node = world.deployment.choices, random() < 0.5
    controllers = [each for each in choices if choices[each].is_controller]
    mistake = pick(random, ("controller", "controller", "broker", "controller and broker", "voter"))
    for node_id in (node_ids := some_nodes(world, random)):
        own, host = choices[node_id], wrong_host(node_id)
        own.wrong_controller_host = host if "controller" in mistake else ""
        own.wrong_broker_host = host if "broker" in mistake else ""
        if mistake == "voter":
            own.wrong_voter_hosts = {each: wrong_host(each) for each in controllers}
        world.log_event(f"node {node_id} gets a wrong {mistake} address: {own}")
    world.deployment.write_settings()
    await restart(world, random, node_ids)
    await asyncio.sleep(0.001 + 1.5 * random())
    world.log_event("the wrong addresses are corrected")
    for own in choices.values():
        own.wrong_controller_host, own.wrong_broker_host, own.wrong_voter_hosts = "", "", {}
    await _apply_settings(world, random)


# -- listeners and roles --------------------------------------------------------------------------


async def switch_listeners(world: World, random: Random) -> None:
    """Take the cluster one or two stages towards SASL listeners, or back.

    Some nodes may remain behind when the others begin to use the SASL listeners.
    """
    choices = world.deployment.choices.values()
    step = 1 if max(each.security for each in choices) < Security.USED or random() < 0.4 else -1
    # Without pre-votes, voters cannot find a listener that the voter set does not have yet.
    is_careful = world.cluster.parameters.dynamic_voters and "no pre-votes" in world.parts
    for _ in range(pick(random, (1, 2))):
        if is_careful and describe_unhealthy_quorum(world.cluster):
            return
        stages = [each.security for each in choices]
        number = (min(stages) if step > 0 else max(stages)) + step
        stage = Security(max(Security.PLAINTEXT, min(number, Security.REQUIRED)))
        is_partial = stage is Security.USED and step > 0 and random() < 0.5
        node_ids = some_nodes(world, random) if is_partial else list(world.cluster.nodes)
        world.log_event(f"the SASL listeners of nodes {node_ids} enter the stage {stage.name}")
        for node_id in node_ids:
            world.deployment.choices[node_id].security = stage
        await _apply_settings(world, random)


async def drop_broker_role(world: World, random: Random) -> None:
    """Run a combined node as a controller only, until its former broker is fenced."""
    choices = world.deployment.choices
    if not (combined := _combined_nodes(world)):
        return
    node_id = pick(random, combined)
    # If all nodes restart, this one may become the active controller before it has been fenced.
    async with stopped(world, random, pick(random, ([node_id], combined))):
        world.log_event(f"node {node_id} becomes a controller only")
        choices[node_id].is_broker = False
        world.deployment.write_settings()
    await world.cluster.until(RECOVERY_TIMEOUT_S, partial(describe_unfenced, world, node_id))
    await asyncio.sleep(0.001 + random())
    choices[node_id].is_broker = True
    await _apply_settings(world, random)


async def drop_controller_role(world: World, random: Random) -> None:
    """Run a combined node as a broker only, although the dynamic voter set still names it."""

    def describe_down() -> str:
        return "" if world.cluster.nodes[node_id].is_serving else f"broker {node_id} does not start"

    if not (combined := _combined_nodes(world)):
        return
    node_id = pick(random, combined)
    async with stopped(world, random, pick(random, ([node_id], combined))):
        world.log_event(f"node {node_id} becomes a broker only")
        world.deployment.choices[node_id].is_controller = False
        world.deployment.write_settings()
    if "change voters" not in world.parts:  # Otherwise the quorum may need this voter.
        await world.cluster.until(RECOVERY_TIMEOUT_S, describe_down)
    await asyncio.sleep(0.001 + random())
    world.deployment.choices[node_id].is_controller = True
    await _apply_settings(world, random)


def describe_unfenced(world: World, broker_id: int) -> str:
    is_fenced = world.image.brokers[broker_id].fenced
    return "" if is_fenced else f"broker {broker_id} is gone, but is not fenced"


def _combined_nodes(world: World) -> list[int]:
    choices = world.deployment.choices
    return [each for each, own in choices.items() if own.is_broker and own.is_controller]
