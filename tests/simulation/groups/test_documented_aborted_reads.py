"""Causes what guarantees.md says about reading transactions, and follows each remedy."""

import asyncio

import pytest
from harness.promises import shows
from simulation.replication.test_documented_losses import (
    QUICK,
    SAFE,
    WITH_AND_WITHOUT_FLUSHING,
    lose_power,
    restart_with,
    until_in_sync,
)
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import run
from simulation.tools.test_unclean_elections import kill, partition, start

from minikafka_client import Admin, Consumer, NewTopic, Producer

pytestmark = pytest.mark.usefixtures("quiet")

COMPACTED = {
    "cleanup.policy": "compact",
    "delete.retention.ms": "1000",
    "min.cleanable.dirty.ratio": "0.01",
    "segment.ms": "500",
}
EAGER_CLEANER = {"log.cleaner.backoff.ms": "500", "log.initial.task.delay.ms": "100"}


async def commit(producer, value):
    async with producer.transaction():
        await producer.send("t", value, key=value)


async def write_keyed(world, key, value):
    async with Producer(world.bootstrap) as producer:
        await producer.send("t", value, key=key)


async def abort_delete_and_compact(world, producer):
    await producer.abort_transaction()
    await write_keyed(world, b"deleted", None)
    for _ in range(8):
        await commit(producer, b"committed")
        await asyncio.sleep(1)


async def revived(world):
    return {b"aborted", b"deleted"} & set(await world.stored())


async def write_aborted(world):
    await world.create([1])
    async with Producer(world.bootstrap, transactional_id="p") as producer:
        await producer.begin_transaction()
        await producer.send("t", b"aborted")
        await producer.abort_transaction()


@simulated(1)
async def test_the_sdks_consumer_receives_aborted_records_only_on_request(world):
    await write_aborted(world)
    for options, values in ({}, []), ({"isolation_level": "read_uncommitted"}, [b"aborted"]):
        async with Consumer(world.bootstrap, "t", until="end", **options) as consumer:
            assert [each.value async for each in consumer] == values


@shows("You have weakened", "`log.flush.interval.messages` and `minikafka.emulate.kafka` unset.")
@WITH_AND_WITHOUT_FLUSHING
@simulated(1)
async def test_a_power_failure_joins_an_open_transaction_to_the_next(world, weakened):
    async def crash_in_a_transaction():
        producer = Producer(world.bootstrap, transactional_id="p")
        await producer.start()
        await asyncio.sleep(3)  # The coordinator's new log is flushed after its first batch.
        await producer.begin_transaction()
        await producer.send("t", b"never committed")

    await restart_with(world, weakened)
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", configs={"flush.messages": "1"}))
    machine = asyncio.get_running_loop().machine("writer")
    await machine.start(crash_in_a_transaction)
    machine.crash(power=True)
    lose_power(world.nodes[0])
    await world.start()
    async with Producer(world.bootstrap, transactional_id="p") as producer:
        await commit(producer, b"committed")
    assert await world.stored() == [b"never committed"] * bool(weakened) + [b"committed"]


@shows("On a compacted topic", "Have a restored replica copy its partitions again")
@pytest.mark.parametrize("replica", ["away", "restored", "copied"])
@simulated("1+3", SAFE | EAGER_CLEANER | {"transaction.state.log.min.isr": "2"})
async def test_only_a_replica_with_old_files_misses_an_abort(world, replica):
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", assignments={0: [3, 1, 2]}, configs=COMPACTED))
    async with Producer(world.bootstrap, transactional_id="p") as producer:
        await producer.begin_transaction()
        await producer.send("t", b"aborted", key=b"aborted")
        await write_keyed(world, b"deleted", b"deleted")
        await kill(world, 3)
        backup = world.nodes[3].copy_files()
        if replica != "away":
            await start(world, 3)
            await until_in_sync(world)
        await abort_delete_and_compact(world, producer)
    if replica != "away":
        await kill(world, 3)
        kept = {k: v for k, v in backup.items() if replica == "restored" or "/t-0/" not in k}
        world.nodes[3].replace_files(kept)
    await start(world, 3)
    await until_in_sync(world)
    await run(world, "partitions elect t")
    assert partition(world).leader == 3
    assert await revived(world) == ({b"aborted", b"deleted"} if replica == "restored" else set())


@simulated("1+3", QUICK | EAGER_CLEANER | {"replica.fetch.max.bytes": "1500"})
async def test_a_replica_that_is_copied_slowly_gets_an_abort(world):
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", assignments={0: [1]}, configs=COMPACTED))
    async with Producer(world.bootstrap, transactional_id="p") as producer:
        await producer.begin_transaction()
        await producer.send("t", b"aborted", key=b"aborted")
        await write_keyed(world, b"deleted", b"deleted")
        for number in range(40):
            await write_keyed(world, b"%d" % number, bytes(1000))
        line = "partitions reassign t --brokers 2 --execute --throttle 1024"
        moving = asyncio.ensure_future(run(world, line))
        await until(lambda: any(size for _, size in world.nodes[2].segments("t-0")))
        await abort_delete_and_compact(world, producer)
    assert (partition(world).leader, await revived(world)) == (1, set())
    assert await moving == []
    assert await revived(world) == set()


@shows("On a compacted topic", "and keep `delete.retention.ms` longer than a backup's age.")
@simulated("1+3", SAFE | EAGER_CLEANER)
async def test_a_backup_that_is_younger_than_the_tombstones_revives_nothing(world):
    configs = COMPACTED | {"delete.retention.ms": "60000"}
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", assignments={0: [3, 1, 2]}, configs=configs))
    async with Producer(world.bootstrap, transactional_id="p") as producer:
        await producer.begin_transaction()
        await producer.send("t", b"aborted", key=b"aborted")
        await write_keyed(world, b"deleted", b"deleted")
        backup = world.nodes[3].copy_files()
        await abort_delete_and_compact(world, producer)
    await kill(world, 3)
    world.nodes[3].replace_files(backup)
    await start(world, 3)
    await until_in_sync(world)
    await run(world, "partitions elect t")
    assert (partition(world).leader, await revived(world)) == (3, set())


@simulated("1+3", QUICK | EAGER_CLEANER)
async def test_compaction_continues_without_a_replica_and_tombstones_expire_on_its_return(world):
    async def compacted():
        for _ in range(8):
            await write_keyed(world, b"other", b"filler")
            await asyncio.sleep(1)
        return set(await world.stored())

    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", assignments={0: [1, 2]}, configs=COMPACTED))
    await kill(world, 2)
    for value in b"deleted", None:
        await write_keyed(world, b"key", value)
    assert await compacted() == {None, b"filler"}
    await start(world, 2)
    await until_in_sync(world)
    assert await compacted() == {b"filler"}
