"""An exception around a task or a callback leaves no work waiting for something that never runs."""

import asyncio

import pytest
from harness.injection import inject
from simulation.damage_world import run

from minikafka.runtime.tasks import Scope
from minikafka.server.broker_services.transactions.add_partitions_to_txn_manager import (
    AddPartitionsToTxnManager,
)
from minikafka.server.log.producers.state import ProducerStates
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
        inject(monkeypatch, ProducerStates, "expire", when=lambda self, _: self is broken)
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
