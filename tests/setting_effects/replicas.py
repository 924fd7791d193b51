"""Probes for the settings of replication, broker sessions and shutdown."""

import asyncio
import errno

from minikafka.protocol.errors import ErrorCode
from minikafka_client import ResourceType, TopicPartition
from setting_effects.probe import probe


async def has(cluster, **expected):
    partition = await cluster.partition()
    return all(getattr(partition, name) == value for name, value in expected.items())


@probe({"replica.lag.time.max.ms": 4000}, nodes=2, given={"broker.session.timeout.ms": 12_000})
async def a_follower_that_lags_leaves_the_isr(cluster):
    await cluster.create_topic(replicas=(1, 2))
    await cluster.produce(acks=-1)
    with cluster.paused(2), cluster.takes(3):
        await cluster.produce()
        await cluster.until(lambda: has(cluster, isr_nodes=[1]), 6.5)


@probe({"broker.session.timeout.ms": 3000, "broker.heartbeat.interval.ms": 100}, nodes=2)
async def unresponsive_broker_is_fenced(cluster):
    async def is_fenced():
        return len(await cluster.listed_brokers()) == 1

    await asyncio.sleep(1)
    with cluster.paused(2), cluster.takes(2.7):
        await cluster.until(is_fenced, 3.6)


@probe({"replica.fetch.min.bytes": 5000, "replica.fetch.wait.max.ms": 4000}, nodes=2)
async def followers_wait_for_min_bytes(cluster):
    await cluster.create_topic(replicas=(1, 2))
    await asyncio.sleep(5)
    await cluster.produce(acks=-1)
    with cluster.takes(3, 4.5):
        await cluster.produce(acks=-1)


async def a_follower_takes_one_batch_at_a_time(cluster):
    await cluster.create_topic(replicas=(1, 2))
    with cluster.paused(2):
        for _ in range(5):
            await cluster.produce(bytes(2000))
    sizes = {0}
    while max(sizes) < len(cluster.log(1)):
        await asyncio.sleep(0.00005)
        sizes.add(len(cluster.log(2)))
    assert len(sizes) == 6


partition_limit = probe({"replica.fetch.max.bytes": 2500}, nodes=2)(
    a_follower_takes_one_batch_at_a_time
)
response_limit = probe({"replica.fetch.response.max.bytes": 2500}, nodes=2)(
    a_follower_takes_one_batch_at_a_time
)


async def restart_the_preferred_leader(cluster):
    await cluster.create_topic(replicas=(2, 1))
    await cluster.stop(2)
    await cluster.until(lambda: has(cluster, leader_id=1))
    await cluster.start()
    await asyncio.sleep(5 + cluster.slack_s)


@probe({"leader.imbalance.check.interval.seconds": 1}, nodes=2)
async def leaders_are_balanced(cluster):
    await restart_the_preferred_leader(cluster)
    assert await has(cluster, leader_id=2)


@probe(
    {"auto.leader.rebalance.enable": "false"},
    nodes=2,
    given={"leader.imbalance.check.interval.seconds": 1},
)
async def leaders_stay(cluster):
    await restart_the_preferred_leader(cluster)
    assert await has(cluster, leader_id=1)


@probe({"controlled.shutdown.enable": "false"}, nodes=2)
async def uncontrolled_shutdown(cluster):
    with cluster.paused(1), cluster.takes(0, 1 + 5 * cluster.slack_s):
        await cluster.stop(2)


@probe({"initial.broker.registration.timeout.ms": 25_000}, nodes=2)
async def a_broker_without_a_controller_gives_up(cluster):
    broker = cluster.nodes[2]
    broker.kill()
    with cluster.paused(1), cluster.takes(24.9):
        broker.spawn()
        await cluster.until(broker.is_down, 27 + broker.start_s)


@probe(
    {"log.dir.failure.timeout.ms": 2000},
    nodes=2,
    given={"log.dirs": "/data,/disk2", "cordoned.log.dirs": "/data"},
)
async def unreported_failure(cluster):
    async def fail_directory():
        node.disk.fail("append", node.partition_dir(f"{cluster.name}-0"), error=errno.EIO)
        assert await cluster.produce(broker=2) == ErrorCode.KAFKA_STORAGE_ERROR

    node = cluster.nodes[2].simulated
    await cluster.create_topic(replicas=(2,))
    await fail_directory()
    await asyncio.sleep(3)
    assert node.is_serving  # The controller knows of this failure.
    await cluster.stop(2)
    await cluster.start()
    await asyncio.sleep(1)
    with cluster.paused(1), cluster.takes(2):
        await fail_directory()
        await cluster.until(node.down.is_set, 4)


async def add_a_throttled_replica(cluster, side):
    """Add broker 1 as a throttled follower of broker 2, and check that it does not catch up."""
    await cluster.create_topic(replicas=(2,), **{f"{side}.replication.throttled.replicas": "*"})
    for _ in range(4):
        assert await cluster.produce(bytes(600_000), broker=2) == ErrorCode.NONE
    await cluster.admin.alter_partition_reassignments({TopicPartition(cluster.name, 0): [2, 1]})
    await asyncio.sleep(3 + cluster.slack_s)
    assert await has(cluster, isr_nodes=[2])


@probe({"leader.replication.throttled.rate": 1000}, nodes=2)
async def a_leader_throttles(cluster):
    await add_a_throttled_replica(cluster, "leader")


@probe({"follower.replication.throttled.rate": 1000}, nodes=2)
async def a_follower_throttles(cluster):
    await add_a_throttled_replica(cluster, "follower")


@probe({"unclean.leader.election.interval.ms": 500}, nodes=2)
async def unclean_elections_are_enabled_during_an_outage(cluster):
    await cluster.alter(a_follower_throttles.settings)
    await add_a_throttled_replica(cluster, "follower")
    await cluster.stop(2)
    await cluster.until(lambda: has(cluster, leader_id=-1))
    enabled = {"unclean.leader.election.enable": "true"}
    await cluster.admin.alter_configs(ResourceType.TOPIC, cluster.name, enabled)
    await cluster.until(lambda: has(cluster, leader_id=1), 2)


@probe({"min.insync.replicas": 2}, nodes=2)
async def too_few_replicas_are_in_sync(cluster):
    await cluster.create_topic(replicas=(1, 2))
    await cluster.stop(2)
    await cluster.until(lambda: has(cluster, isr_nodes=[1]))
    assert await cluster.produce(acks=-1) == ErrorCode.NOT_ENOUGH_REPLICAS


@probe({"unclean.leader.election.enable": "true"}, nodes=2)
async def a_replica_is_out_of_sync(cluster):
    await cluster.alter(a_follower_throttles.settings)
    await add_a_throttled_replica(cluster, "follower")
    await cluster.stop(2)
    await cluster.until(lambda: has(cluster, leader_id=1), 2)
