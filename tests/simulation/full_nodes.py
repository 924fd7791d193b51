"""A simulated cluster with one topic, for the tests that fill its disks."""

import asyncio

from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.combined.storage_faults import PLENTY_BYTES, leave_free
from minikafka.sim.loop import simulation
from minikafka_client import Admin, Consumer, NewTopic, Producer, TopicPartition

ASSIGNMENTS = {0: [1, 2, 3], 1: [2, 3, 1], 2: [3, 1, 2]}
WRITES = ("append", "create")
SETTINGS = {"min.insync.replicas": "2", "offsets.topic.num.partitions": "1"}


def run(scenario, settings=(), topology="3"):
    """Run `scenario(cluster, producer, admin)`, and check that all nodes recover with space."""

    async def with_recovery(cluster, producer, admin):
        await scenario(cluster, producer, admin)
        for node in cluster.nodes.values():
            node.disk.heal()
            leave_free(node, PLENTY_BYTES)
        await cluster.recover()
        await longest_wait_s(producer, rounds=1)

    cluster = run_only(with_recovery, settings, topology)
    assert (cluster.findings.violations, cluster.loop.errors) == ([], [])
    assert [node.failure for node in cluster.nodes.values() if node.failure] == []


def run_only(scenario, settings=(), topology="3"):
    """Run `scenario(cluster, producer, admin)` once the topic has records. Return the cluster."""

    async def client():
        async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            replicas = {each: [1] for each in ASSIGNMENTS} if topology == "1" else ASSIGNMENTS
            await admin.create_topic(NewTopic("t", assignments=replicas))
            await longest_wait_s(producer, rounds=1)
            await scenario(cluster, producer, admin)

    with simulation(limit_s=100) as loop:
        cluster = SimCluster(loop, ClusterParameters(topology, SETTINGS | dict(settings)))
        for node in cluster.nodes.values():
            node.start()
        loop.run_until_complete(asyncio.sleep(3))
        loop.run_until_complete(loop.machine("client").start(client))
    return cluster


async def longest_wait_s(producer, rounds=8, topic="t"):
    loop, waits_s = asyncio.get_running_loop(), []
    for _ in range(rounds):
        began_s = loop.time()
        await asyncio.gather(*(producer.send(topic, b"v", partition=each) for each in ASSIGNMENTS))
        waits_s.append(loop.time() - began_s)
        await asyncio.sleep(0.3)
    return max(waits_s)


def active_controller(cluster):
    return cluster.metadata.leaders[max(cluster.metadata.leaders)]


def partitions(cluster, topic="t"):
    return list(cluster.metadata.image.topics[topic].partitions.values())


async def assert_readable(cluster):
    async with Consumer(cluster.bootstrap, auto_offset_reset="earliest") as reader:
        reader.assign([TopicPartition("t", each) for each in ASSIGNMENTS])
        records = aiter(reader)
        assert {(await anext(records)).partition for _ in ASSIGNMENTS} == {*ASSIGNMENTS}
