"""A stalled disk costs a cluster one failover, and every cluster recovers from it unaided."""

import asyncio
from itertools import pairwise
from typing import NamedTuple

import pytest

from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.disk_stalls import Stall
from minikafka.sim.loop import simulation
from minikafka_client import Admin, NewTopic, Producer

pytestmark = [
    pytest.mark.usefixtures("quiet"),
    pytest.mark.parametrize("blocks_writes", [False, True], ids=["flushes hang", "loop blocked"]),
]

TIMEOUT = "minikafka.disk.stall.timeout.ms"
STALL_S = 11
FAILOVER_S = 6  # This is less than a broker session, so it takes the watchdog to achieve it.


class Outcome(NamedTuple):
    longest_wait_s: float
    was_disconnected: bool
    leader_changes: int
    elections: int


def write_through_stall(topology, choose, blocks_writes, *, replicas=3, settings=None, path=""):
    """Stall the nodes that `choose(active controller)` returns. The first leads the topic."""

    async def client():
        epoch = max(cluster.metadata.leaders)
        stalled = choose(cluster.metadata.leaders[epoch])
        assignment = list(dict.fromkeys((stalled[0], 1, 2, 3)))[:replicas]
        async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            await admin.create_topic(NewTopic("t", assignments={0: assignment}))
            await producer.send("t", b"first")
            reader, writer = await asyncio.open_connection(
                cluster.nodes[stalled[0]].machine.name, 9092
            )
            stall, times = Stall(loop.now + STALL_S, path, blocks_writes), [loop.now]
            for node_id in stalled:
                cluster.nodes[node_id].disk.stalls.injected.append(stall)
            while loop.now < stall.until_s + 1:
                assert (await producer.send("t", b"value")).offset == len(times)
                times.append(loop.now)
                await asyncio.sleep(0.5)
        await cluster.recover()
        was_disconnected = reader.at_eof() or reader.exception() is not None
        writer.close()
        async with Admin(cluster.nodes[stalled[0]].address) as admin:
            await admin.create_topic(NewTopic("afterwards", assignments={0: assignment}))
        return Outcome(
            max(later - earlier for earlier, later in pairwise(times)),
            was_disconnected,
            cluster.metadata.image.partition("t", 0).leader_epoch,
            max(cluster.metadata.leaders) - epoch,
        )

    settings = {TIMEOUT: "2000", "log.flush.interval.messages": "1"} | (settings or {})
    with simulation(limit_s=200) as loop:
        cluster = SimCluster(loop, ClusterParameters(topology, settings))
        for node in cluster.nodes.values():
            node.start()
        loop.run_until_complete(asyncio.sleep(5))
        outcome = loop.run_until_complete(loop.machine("client").start(client))
        assert (cluster.findings.violations, loop.errors) == ([], [])
        return outcome


def test_stalled_leader_costs_one_failover(blocks_writes):
    outcome = write_through_stall("3", lambda active: [active % 3 + 1], blocks_writes)
    assert outcome.longest_wait_s < FAILOVER_S
    assert (outcome.was_disconnected, outcome.leader_changes, outcome.elections) == (True, 1, 0)


def test_stalled_active_controller_is_replaced(blocks_writes):
    outcome = write_through_stall("3", lambda active: [active], blocks_writes)
    assert outcome.longest_wait_s < FAILOVER_S
    assert outcome.leader_changes == 1
    assert outcome.elections > 0


def test_controller_with_a_working_metadata_disk_fences_its_own_broker(blocks_writes):
    settings = {"log.dirs": "/data,/disk2", "cordoned.log.dirs": "/data"}
    outcome = write_through_stall(
        "3", lambda active: [active], blocks_writes, settings=settings, path="/disk2"
    )
    assert outcome.longest_wait_s < FAILOVER_S
    assert (outcome.leader_changes, outcome.elections > 0) == (1, blocks_writes)


def test_unreplicated_partition_returns_with_its_disk(blocks_writes):
    outcome = write_through_stall("1+3", lambda _: [1], blocks_writes, replicas=1)
    assert STALL_S <= outcome.longest_wait_s < STALL_S + FAILOVER_S
    assert outcome.was_disconnected


def test_cluster_recovers_after_all_nodes_stall_together(blocks_writes):
    outcome = write_through_stall("3", lambda _: [1, 2, 3], blocks_writes)
    assert STALL_S <= outcome.longest_wait_s < STALL_S + FAILOVER_S


def test_single_node_waits(blocks_writes):
    outcome = write_through_stall("1", lambda _: [1], blocks_writes, replicas=1)
    assert STALL_S <= outcome.longest_wait_s < STALL_S + 1
    assert (outcome.was_disconnected, outcome.leader_changes) == (False, 0)


@pytest.mark.parametrize("timeout_ms", ["0", "20000"])
def test_node_keeps_its_clients_if_the_timeout_is_off_or_longer(timeout_ms, blocks_writes):
    settings = {TIMEOUT: timeout_ms}
    outcome = write_through_stall("1+3", lambda _: [1], blocks_writes, settings=settings)
    assert not outcome.was_disconnected
