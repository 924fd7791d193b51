"""An exception around a task or a callback leaves no work waiting for something that never runs."""

import asyncio

import pytest
from harness.injection import inject
from simulation.damage_world import CONFIGS, VALUES, run

from minikafka.runtime.tasks import Scope
from minikafka.server.broker_services.transactions.add_partitions_to_txn_manager import (
    AddPartitionsToTxnManager,
)
from minikafka.server.controller_core.controller import ClusterController
from minikafka.server.controller_runtime import registration
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.node import provisioning
from minikafka.server.node.assignments_manager import AssignmentsManager
from minikafka.server.replication.repair.damaged_replica import DamagedReplica
from minikafka.server.replication.repair.replica_repairs import ReplicaRepairs
from minikafka_client import Admin, ClientError, NewTopic, Producer, TopicPartition

COORDINATORS = {"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}


async def follow_new_leader(world, follower):
    replicas = sorted(world.partition.replicas, key=lambda each: each != follower)
    async with Admin(world.cluster.bootstrap) as admin:
        await admin.create_topic(NewTopic("u", assignments={0: replicas}))
    async with Producer(world.cluster.bootstrap) as producer:
        await producer.send("u", b"value")
    logs = [world.replicas(each) for each in replicas]
    await asyncio.sleep(2)
    assert [each.partition("u", 0).log.log_end_offset for each in logs] == [1, 1, 1]


async def write(world, follower):
    await world.write([b"more"])


async def commit_offset(world, follower):
    async with Admin(world.cluster.bootstrap) as admin:
        await admin.alter_group_offsets("g", {TopicPartition("t", 0): 1}, timeout_ms=5000)


@pytest.mark.parametrize(
    ("task", "work"),
    [("fetch from", follow_new_leader), ("flush", write), ("create topics", commit_offset)],
)
def test_task_that_could_not_be_created_is_started_by_the_next_need(monkeypatch, task, work):
    def is_task(self, coroutine, name):
        if is_hit := name.startswith(task):
            coroutine.close()
        return is_hit

    async def scenario(world, leader, follower, third):
        fault = inject(monkeypatch, Scope, "spawn", when=is_task, times=1)
        async with asyncio.timeout(10):
            try:
                await work(world, follower)
            except ClientError:  # Only the request that met the exception may fail.
                await work(world, follower)
        assert fault.count == 1

    run(scenario, COORDINATORS, {"flush.messages": "1"})


def test_produce_is_answered_although_its_verification_raises(monkeypatch):
    async def scenario(world, *brokers):
        async with Producer(world.cluster.bootstrap, transactional_id="id") as producer:
            async with producer.transaction():
                await producer.send("t", b"first")
            fault = inject(monkeypatch, AddPartitionsToTxnManager, "_take_results", times=1)
            async with asyncio.timeout(5), producer.transaction():
                await producer.send("t", b"second")
        assert fault.count == 1

    run(scenario, COORDINATORS)


def test_producers_expire_although_another_partition_always_raises(monkeypatch):
    async def scenario(world, broker):
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.create_topic(NewTopic("later"))
        broken = world.log(broker).producers
        inject(monkeypatch, ProducerStates, "expire", when=lambda self, *_: self is broken)
        async with Producer(world.cluster.bootstrap) as producer:
            await producer.send("later", b"value")
        producers = world.replicas(broker).partition("later", 0).log.producers
        assert producers.entries
        await world.until(lambda: not producers.entries)

    expiry = {
        "producer.id.expiration.ms": "5000",
        "producer.id.expiration.check.interval.ms": "1000",
    }
    run(scenario, expiry, topology="1")


async def stop_and_damage_two_replicas(world, leader, follower, third):
    node = world.nodes[follower]

    def damage(topic):
        node.disk.flip(next(node.segments(f"{topic}-0"))[0], 1000)

    async with Admin(world.cluster.bootstrap) as admin:
        bad = NewTopic("bad", assignments={0: [leader, follower, third]}, configs=CONFIGS)
        await admin.create_topic(bad)
    async with Producer(world.cluster.bootstrap) as producer:
        for value in VALUES:
            await producer.send("bad", value)
    await world.stop(follower)
    damage("bad")
    damage("t")


@pytest.mark.parametrize(
    ("owner", "name", "when"),
    [
        (DamagedReplica, "next_state", lambda self, *_: self.partition.topic == "bad"),
        (AssignmentsManager, "_actual_directory", lambda self, topic, _: topic == "bad"),
    ],
    ids=["review", "assignment"],
)
def test_replica_is_repaired_although_another_always_raises(monkeypatch, owner, name, when):
    async def scenario(world, leader, follower, third):
        await stop_and_damage_two_replicas(world, leader, follower, third)
        fault = inject(monkeypatch, owner, name, when=when)
        await world.start(follower)
        replicas = world.replicas(follower)
        await world.until(
            lambda: replicas.repairs.repaired_count and not damage_of(world.log(follower)), 60
        )
        await world.until(lambda: len(world.partition.isr) == 3)
        assert fault.count
        fault.end()
        await world.assert_all_intact()
        assert replicas.repairs.repaired_count == 2

    run(scenario)


def test_replica_that_the_isr_needs_gets_a_whole_turn_after_a_failed_copy(monkeypatch):
    failing = {"bad", "t"}

    def is_failing(self, damaged, context):
        return damaged.partition.topic in failing

    async def scenario(world, leader, follower, third):
        await stop_and_damage_two_replicas(world, leader, follower, third)
        inject(monkeypatch, ReplicaRepairs, "_repair", when=is_failing)
        await world.start(follower)
        await world.until(lambda: len(list(world.replicas(follower).repairs)) == 2, 120)
        await asyncio.sleep(30)  # This is longer than a replica may take to leave the ISR.
        assert damage_of(world.log(follower))
        failing.remove("t")
        await world.until(lambda: not damage_of(world.log(follower)))

    run(scenario, configs={"min.insync.replicas": "3"})


def test_controller_registers_although_its_first_attempts_raise(monkeypatch):
    async def scenario(world, broker):
        def incarnation_id():
            return world.cluster.metadata.image.controllers[broker].incarnation_id

        await world.stop(broker)
        former, fault = (
            incarnation_id(),
            inject(monkeypatch, registration, "register_controller", times=2),
        )
        await world.start(broker)
        await world.until(lambda: incarnation_id() != former)
        assert fault.count == 2

    run(scenario, topology="1")


@pytest.mark.parametrize(
    ("owner", "name", "when"),
    [
        (provisioning, "_create", lambda *_: True),
        (ClusterController, "decide", lambda self, request, _: hasattr(request, "validate_only")),
    ],
    ids=["broker", "controller"],
)
def test_delayed_initial_topic_is_created_although_attempts_raise(monkeypatch, owner, name, when):
    async def scenario(world, *brokers):
        topics = world.cluster.metadata.image.topics
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.delete_topic("late")
            await world.stop(*brokers[:2])
            await admin.unregister_broker(brokers[0])
        await world.start(brokers[1])
        fault = inject(monkeypatch, owner, name, when=when, times=2)
        await world.until(lambda: fault.count == 2)  # Only that broker is waiting to create it.
        assert "late" not in topics
        await world.start(brokers[0])
        await world.until(lambda: "late" in topics)

    run(scenario, {"minikafka.create.topics": "late:1:3"})
