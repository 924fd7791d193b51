"""What happens to open transactions when an only replica loses its end.

See docs/design/replication.md#partitions-with-one-replica.
"""

import asyncio

import pytest
from simulation.damage_world import COUNT, NO_CHECK, run

from minikafka.operations.survey import Survey
from minikafka.operations.transactions import abort_at, find_hanging
from minikafka_client import (
    Admin,
    Consumer,
    Producer,
    ProducerFenced,
    TopicPartition,
    TransactionAborted,
)

WHERE = TopicPartition("t", 0)
SETTINGS = NO_CHECK | {
    "min.insync.replicas": "1",
    "offsets.topic.num.partitions": "1",
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.num.partitions": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
}


async def use_version(world, version):
    async with Admin(world.cluster.bootstrap) as admin:
        await admin.update_features({"transaction.version": version}, downgrade=version < 2)


def end_of(world, node_id, name):
    *_, (path, _) = world.nodes[node_id].segments(name)
    return path, len(world.nodes[node_id].disk.mount().read_bytes(path))


async def restart_with_end(world, node_id, path, size):
    await world.stop(node_id)
    world.rewrite(node_id, path, lambda data: data[:size])
    for committed in world.cluster.partitions.logs.values():
        committed.at_risk(0, 0)
    await world.start(node_id)


async def committed_values(world):
    """Return what a consumer with `read_committed` receives after the initial records."""
    await world.write([b"last"])
    options = {"isolation_level": "read_committed"}
    async with Consumer(world.cluster.bootstrap, **options) as consumer, asyncio.timeout(10):
        consumer.assign([WHERE])
        consumer.seek(WHERE, COUNT)
        records, values = aiter(consumer), []
        while (value := (await anext(records)).value) != b"last":
            values.append(value)
    return values


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("begins_in_hole", [False, True])
def test_running_producer_cannot_commit_the_rest_of_its_transaction(version, begins_in_hole):
    async def scenario(world, only):
        await use_version(world, version)
        async with Producer(world.cluster.bootstrap, transactional_id="x") as producer:
            await producer.begin_transaction()
            earlier_end = end_of(world, only, "t-0")
            await producer.send("t", b"before")
            end = earlier_end if begins_in_hole else end_of(world, only, "t-0")
            await world.write([b"lost"])
            await restart_with_end(world, only, *end)
            await world.stop(only)  # The refusal outlasts a restart.
            await world.start(only)
            producer.post("t", b"after")
            with pytest.raises(TransactionAborted):
                await producer.commit_transaction()
            await producer.abort_transaction()
            async with producer.transaction():
                producer.post("t", b"next")
        assert await committed_values(world) == [b"next"]

    run(scenario, SETTINGS, topology="1")


@pytest.mark.parametrize("version", [1, 2])
def test_running_producer_cannot_commit_the_rest_of_its_offsets(version):
    async def commit_twice(world, only, producer, consumer):
        async with producer.transaction():
            await producer.send("t", b"output")
            await producer.send_offsets(consumer, {WHERE: 1})
            end = end_of(world, only, "__consumer_offsets-0")
            await consumer.commit({WHERE: 0})
            await restart_with_end(world, only, *end)
            await producer.send_offsets(consumer, {WHERE: 2})

    async def scenario(world, only):
        await use_version(world, version)
        bootstrap = world.cluster.bootstrap
        async with Consumer(bootstrap, group="g", auto_commit_ms=None) as consumer:
            consumer.assign([WHERE])
            async with Producer(bootstrap, transactional_id="x") as producer:
                with pytest.raises((TransactionAborted, ProducerFenced)):
                    await commit_twice(world, only, producer, consumer)
            async with Producer(bootstrap, transactional_id="x") as new, new.transaction():
                new.post("t", b"next")
                await new.send_offsets(consumer, {WHERE: 3})
        assert await committed_values(world) == [b"next"]

    run(scenario, SETTINGS, topology="1")


@pytest.mark.parametrize("knows_older_one", [False, True])
def test_transaction_that_the_coordinator_has_lost_can_be_aborted_online(knows_older_one, caplog):
    async def scenario(world, only):
        bootstrap = world.cluster.bootstrap
        async with Producer(bootstrap, transactional_id="x") as producer:
            end = end_of(world, only, "__transaction_state-0")
            for value in (b"first", b"second"):
                async with producer.transaction():
                    await producer.send("t", value)
                    if knows_older_one and value == b"first":
                        end = end_of(world, only, "__transaction_state-0")
            await producer.begin_transaction()
            sent = await producer.send("t", b"forgotten")
            await restart_with_end(world, only, *end)
        await asyncio.sleep(75)  # The coordinator aborts the transactions that it knows.
        with pytest.raises(TimeoutError):
            await committed_values(world)
        async with Admin(bootstrap) as admin:
            ((where, found),) = await find_hanging(Survey(admin), [WHERE], 2**62)
            assert found.transaction_start_offset == sent.offset
            await abort_at(Survey(admin), where, sent.offset)
        assert await committed_values(world) == [b"first", b"second"]
        async with Producer(bootstrap, transactional_id="x"):
            pass  # The transactional id is not stuck in its older transaction.

    run(scenario, SETTINGS, topology="1")
    assert "`minikafka transactions find-hanging`" in caplog.text
