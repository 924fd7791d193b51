"""A cluster recovers from scripted faults whose timing random seeds rarely hit."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from minikafka.server.controller_core.replicas import partition_change
from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.loop import simulation
from minikafka_client import Admin, NewTopic, Producer

pytestmark = pytest.mark.usefixtures("quiet")

CONTROLLER = 11
SHORT_SESSIONS = {"broker.session.timeout.ms": "1000", "broker.heartbeat.interval.ms": "200"}


def run(
    topology: str, settings: dict[str, str], scenario: Callable[[SimCluster], Awaitable[None]]
) -> None:
    """Run `scenario` as a client of a started cluster that has the topic `t` on brokers 1 and 2."""

    async def client() -> None:
        async with Admin(cluster.bootstrap) as admin:
            await admin.create_topic(NewTopic("t", assignments={0: [1, 2]}))
        await asyncio.sleep(1)
        await scenario(cluster)

    with simulation(limit_s=120) as loop:
        cluster = SimCluster(loop, ClusterParameters(topology, settings))
        for node in cluster.nodes.values():
            node.start()
        loop.run_until_complete(asyncio.sleep(5))
        loop.run_until_complete(loop.machine("client").start(client))
        assert cluster.findings.violations == []


@pytest.mark.parametrize("is_registered", [False, True])
def test_broker_startup_waits_while_controller_disk_is_full(is_registered: bool) -> None:
    async def scenario(cluster: SimCluster) -> None:
        broker, disk = cluster.nodes[1], cluster.nodes[CONTROLLER].disk
        old_epoch, capacity = cluster.metadata.broker_epoch(1), disk.capacity

        def fill_disk(*_: object) -> None:
            if (cluster.metadata.broker_epoch(1) != old_epoch) == is_registered:
                disk.capacity = disk.used
                # The broker then needs more than a heartbeat interval to see its registration.
                broker.disk.flush_s = 0.5

        broker.crash(power=False)
        await asyncio.sleep(2)
        fill_disk()
        cluster.metadata.after.append(fill_disk)
        broker.start()
        await asyncio.sleep(5)
        assert (broker.failure, broker.is_serving) == (None, False)
        assert (cluster.metadata.broker_epoch(1) != old_epoch) == is_registered

        cluster.metadata.after.remove(fill_disk)
        disk.capacity, broker.disk.flush_s = capacity, 0.002
        await asyncio.sleep(5)
        assert (broker.failure, broker.is_serving) == (None, True)

    run("1+3", SHORT_SESSIONS, scenario)


def test_restarted_broker_loads_no_replica_before_it_is_registered() -> None:
    """Until then, the metadata still gives the broker the leaderships of its previous process."""

    async def scenario(cluster: SimCluster) -> None:
        broker, old_epoch = cluster.nodes[1], cluster.metadata.broker_epoch(1)
        broker.crash(power=True)
        # With a full disk, the controller cannot fence the old process or register the new one.
        disk = cluster.nodes[CONTROLLER].disk
        capacity, disk.capacity = disk.capacity, disk.used
        broker.start()
        await asyncio.sleep(5)
        assert cluster.metadata.broker_epoch(1) == old_epoch
        assert broker.broker is not None
        assert list(partitions_of(broker.broker)) == []

        disk.capacity = capacity
        await asyncio.sleep(15)
        assert [each.topic for each in partitions_of(broker.broker)] == ["t"]

    run("1+3", {}, scenario)


def test_idle_quorum_with_short_fetch_timeout_keeps_its_leader() -> None:
    """The leader must not delay an empty fetch response beyond the followers' fetch timeout."""

    async def scenario(cluster: SimCluster) -> None:
        leaders = dict(cluster.metadata.leaders)
        await asyncio.sleep(20)
        assert cluster.metadata.leaders == leaders

    settings = {"controller.quorum.fetch.timeout.ms": "300", "metadata.max.idle.interval.ms": "0"}
    run("3", settings, scenario)


def test_follower_reconnects_to_leader_that_restarted_after_power_loss() -> None:
    """A machine without power closes no connection, so the old fetch would wait for its timeout."""

    async def scenario(cluster: SimCluster) -> None:
        leader, follower = cluster.nodes[1], cluster.nodes[2]
        # The pause takes the follower out of the ISR, so that it cannot become the leader.
        follower.machine.pause()
        await asyncio.sleep(2)
        leader.machine.pause()
        follower.machine.resume()
        await asyncio.sleep(0.3)
        leader.crash(power=True)
        leader.start()
        await asyncio.sleep(5)
        async with Producer(leader.address) as producer:
            await producer.send("t", b"value", partition=0)
        await asyncio.sleep(1)
        assert follower.broker is not None
        assert [each.log.log_end_offset for each in partitions_of(follower.broker)] == [1]

    run("1+3", SHORT_SESSIONS, scenario)


def test_the_checker_notices_a_last_leader_that_passes_over_an_eligible_replica(monkeypatch):
    def elect_last_leader(target, may_lead, *options, elect=partition_change._elect):
        if any(map(may_lead, target.partition.last_known_elr)):
            target.elr = []
        elect(target, may_lead, *options)

    async def scenario(cluster: SimCluster) -> None:
        cluster.nodes[2].stop()
        await asyncio.sleep(2)
        cluster.nodes[1].crash(power=False)
        await asyncio.sleep(2)
        cluster.nodes[1].start()
        await asyncio.sleep(2)

    settings = SHORT_SESSIONS | {"min.insync.replicas": "2"}
    run("1+3", settings, scenario)
    monkeypatch.setattr(partition_change, "_elect", elect_last_leader)
    with pytest.raises(AssertionError, match="leaders come from the ISR: broker 1 was elected"):
        run("1+3", settings, scenario)
