"""Cuts the group's coordinator off from its peers, but not from the clients.

The other two brokers lead everything else, so that transactions commit while the consumers still
believe in the replaced coordinator. The coordinator moves only once, and every consumer is a member
of its group, because docs/reference/guarantees.md lists the other cases as limits.
"""

import asyncio

from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC
from minikafka_client import NewTopic

FEATURES = {
    "isolated": "The coordinator is cut off from its peers while many transactions are aborted.",
    "unused": "With `isolated`, the producers' first transactions come after the failover.",
}
EXCLUDES = {"isolated": {"crashes", "faults"}}
_COORDINATOR = 3
_CATCH_UP_S = 10


def assignments(partition_count):
    """Return replicas whose leaders are not the group's coordinator."""
    return {n: [1 + n % 2, 2 - n % 2, _COORDINATOR] for n in range(partition_count)}


async def place_coordinators(program):
    for topic, replicas in (
        (CONSUMER_OFFSETS_TOPIC, {0: [_COORDINATOR, 1, 2]}),
        (TRANSACTION_STATE_TOPIC, assignments(1)),
    ):
        configs = {"cleanup.policy": "compact"}
        await program.admin.create_topic(NewTopic(topic, assignments=replicas, configs=configs))


async def steps(program, step_count):
    """Yield `step_count` times, mostly between the failover and the end of the isolation."""
    cluster = program.simulation._cluster
    network, isolated = cluster.loop.network, cluster.nodes[_COORDINATOR].machine.name
    peers = [each.machine.name for each in cluster.nodes.values() if each.machine.name != isolated]
    early_count = 0 if program.has("unused") else step_count // 5
    await asyncio.sleep(program.random.uniform(2, 7))
    for _ in range(early_count):
        yield
        await asyncio.sleep(0.2)
    program.note(f"{isolated} is cut off from the other brokers")
    for peer in peers:
        network.cut(isolated, peer)
    while _coordinator(cluster) == _COORDINATOR:  # noqa: ASYNC110  # The time is virtual.
        await asyncio.sleep(0.1)
    program.note("the group has another coordinator")
    for _ in range(step_count - early_count):
        await asyncio.sleep(program.pick(0.01, 0.2, 0.8))
        yield
    await asyncio.sleep(program.pick(0, 2, 15))
    program.note(f"{isolated} reaches the other brokers again")
    for peer in peers:
        network.heal(isolated, peer)
    # The final checks must not take their partitions from that broker's outdated metadata.
    await asyncio.sleep(_CATCH_UP_S)


def _coordinator(cluster):
    image = cluster.nodes[1].broker._server._services.image
    return image.partition(CONSUMER_OFFSETS_TOPIC, 0).leader
