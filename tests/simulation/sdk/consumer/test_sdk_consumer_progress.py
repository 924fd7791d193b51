"""The consumer commits exactly the finished records, however the application reads and stops."""

import asyncio
from contextlib import suppress
from random import Random

import pytest
from harness.sdk.consumer_scenario import World, every_protocol, scenario, take
from harness.waiting import eventually

from minikafka_client import (
    BrokerError,
    Closed,
    Consumer,
    Producer,
    TopicPartition,
)


@pytest.mark.parametrize("way", ["next_batch", "wait_for", "one record", "anext"])
@scenario()
async def test_next_read_finishes_the_previous_record(world: World, way: str) -> None:
    await world.create()
    for value in range(3):
        await world.write(value)
    consumer = await world.member()
    records = aiter(consumer)
    for _ in range(3):
        if way == "next_batch":
            await consumer.next_batch()
        elif way == "wait_for":
            await asyncio.wait_for(consumer.next_batch(), 30)
        elif way == "anext":
            await asyncio.wait_for(anext(records), 30)
        else:
            await take(consumer, 1)
    await consumer.close()
    assert await world.committed() == {0: 2}


@scenario()
async def test_commit_includes_only_the_callers_record(world: World) -> None:
    async def from_another_task() -> None:
        await consumer.commit()

    await world.create(records=5)
    consumer = await world.member(auto_commit_ms=None)
    await take(consumer, 3)
    await asyncio.create_task(from_another_task())
    assert await world.committed() == {0: 2}
    await asyncio.shield(consumer.commit())
    assert await world.committed() == {0: 3}


@pytest.mark.parametrize("end", ["raises", "is cancelled"])
@scenario()
async def test_record_of_a_failed_task_is_redelivered(world: World, end: str) -> None:
    working, fail = asyncio.Event(), asyncio.Event()

    async def slow() -> None:
        async for _ in consumer:
            working.set()
            await fail.wait()
            raise OSError("the database is away")

    await world.create(records=5)
    consumer = await world.member()
    assert await take(consumer, 1) == [0]
    task = asyncio.create_task(slow())
    await working.wait()
    assert await take(consumer, 2) == [2, 3]
    await consumer.commit()
    assert await world.committed() == {0: 1}
    if end == "raises":
        fail.set()
    else:
        task.cancel()
    await asyncio.wait([task])
    assert await take(consumer, 2) == [1, 4]


@scenario()
async def test_tasks_share_a_consumer(world: World) -> None:
    seen: list[tuple[int, int]] = []
    random = Random(1)

    async def work() -> None:
        while len(seen) < 300:
            async for record in consumer:
                seen.append((record.partition, record.offset))
                await asyncio.sleep(random.random() / 200)
                if len(seen) == 300:
                    consumer.stop()
                elif random.random() < 0.1:
                    break

    await world.create(3, 100)
    consumer = await world.member()
    await asyncio.gather(work(), work(), work())
    await consumer.close()
    assert sorted(seen) == [(partition, n) for partition in range(3) for n in range(100)]
    assert await world.committed() == {0: 100, 1: 100, 2: 100}


@pytest.mark.parametrize("way", ["stop", "close"])
@scenario()
async def test_a_shutdown_lets_the_current_record_finish(world: World, way: str) -> None:
    await world.create(records=5)
    consumer = await world.member()
    async with asyncio.TaskGroup() as signals:
        async for record in consumer:
            if record.offset == 2 and way == "stop":
                consumer.stop()
            elif record.offset == 2:
                signals.create_task(consumer.close())
            await asyncio.sleep(0.2)
        await consumer.close()
    assert (await world.committed(), await world.member_count()) == ({0: 3}, 0)
    with pytest.raises(Closed):
        await take(consumer, 1)


@every_protocol
@scenario()
async def test_rebalances_under_load_cause_no_duplicates(world: World, protocol: str) -> None:
    seen: list[tuple[int, int]] = []
    work_s = 0.1

    async def work(consumer: Consumer, commits: bool) -> None:
        async for record in consumer:
            await asyncio.sleep(work_s)
            seen.append((record.partition, record.offset))
            if commits:
                await consumer.commit({TopicPartition(*record[:2]): record.offset + 1})

    await world.create(4, 100)
    async with asyncio.TaskGroup() as tasks:
        members = []
        for commits in (True, False, False):
            members.append(await world.member(protocol, auto_commit_ms=None if commits else 5000))
            tasks.create_task(work(members[-1], commits))
            await eventually(lambda: all(each.assignment for each in members))
        await asyncio.gather(members[0].close(), members[1].close())
        work_s = 0.0
        await eventually(lambda: len(set(seen)) == 400)
        members[2].stop()
    assert len(seen) == 400


@scenario()
async def test_a_commit_in_on_revoked_leaves_out_the_unfinished_record(world: World) -> None:
    await world.create(records=5)
    consumer: Consumer = await world.member(
        "eager", auto_commit_ms=None, on_revoked=lambda _: consumer.commit()
    )
    await take(consumer, 3)
    await world.member("eager")
    await eventually(lambda: consumer.metrics()["commit-total"])
    assert await world.committed() == {0: 2}


@every_protocol
@scenario()
async def test_a_former_owner_cannot_overwrite_an_offset(world: World, protocol: str) -> None:
    await world.create(2, 5)
    first = await world.member(protocol, auto_commit_ms=None)
    await take(first, 10)
    second = await world.member(protocol, auto_commit_ms=None)
    await eventually(lambda: first.assignment and second.assignment)
    (kept,), (moved,) = first.assignment, second.assignment
    await second.commit({moved: 5})
    with pytest.raises(BrokerError, match=f"has revoked {moved.topic}-{moved.partition}"):
        await first.commit({kept: 1, moved: 1})
    assert await world.committed() == {kept.partition: 1, moved.partition: 5}
    with pytest.raises(BrokerError, match="abort the transaction"):
        first.consumed_offsets()
    first.seek_to_committed()
    (value,) = await take(first, 1)
    assert first.consumed_offsets() == {kept: (value + 1, 0)}


@scenario()
async def test_rewinding_without_a_commit_returns_to_the_first_record(world: World) -> None:
    await world.create(records=2)
    consumer = await world.member(start="latest", auto_commit_ms=None)
    await world.write(2, 3)
    assert await take(consumer, 2) == [2, 3]
    consumer.seek_to_committed()
    assert await take(consumer, 2) == [2, 3]


@scenario()
async def test_member_that_read_nothing_commits_its_start_offset(world: World) -> None:
    await world.create(records=2)
    consumer = await world.member(start="latest")
    await eventually(lambda: consumer.lag() == 0)
    await consumer.close()
    await world.write(2)
    assert await take(await world.member(start="latest"), 1) == [2]


@scenario()
async def test_auto_commit_follows_seek_and_assign(world: World) -> None:
    await world.create(2, 5)
    consumer = await world.member(topics=[])
    consumer.assign([world.first])
    await take(consumer, 5)
    await consumer.commit()
    consumer.seek(world.first, 2)
    consumer.assign([(world.name, 1)])
    consumer.seek_to_end()
    assert await consumer.position((world.name, 1)) == 5
    await consumer.close()
    assert await world.committed() == {0: 2}, "looking at a partition commits nothing"


@scenario()
async def test_a_handler_that_never_awaits_lets_the_loop_run(world: World) -> None:
    await world.create(records=3000)
    consumer = await world.consumer()
    async for record in consumer:
        if record.offset == 0:
            asyncio.get_running_loop().call_soon(consumer.stop)
    assert await consumer.position(world.first) < 600


@scenario()
async def test_read_in_a_child_task_finishes_the_parents_record(world: World) -> None:
    await world.create(records=5)
    consumer = await world.member()
    await take(consumer, 1)
    await asyncio.create_task(take(consumer, 3))
    await consumer.close()
    assert await world.committed() == {0: 3}


@scenario()
async def test_latest_skips_nothing_over_a_rebalance_without_commits(world: World) -> None:
    await world.create(records=2)
    consumer = await world.member("eager", start="latest", auto_commit_ms=None)
    await world.write(2, 3, 4)
    assert await take(consumer, 2) == [2, 3]
    await world.member("eager", pattern="nothing")
    await eventually(lambda: consumer.metrics()["rebalance-total"] > 1)
    assert await take(consumer, 2) == [3, 4]


@scenario()
async def test_read_committed_skips_markers_and_aborted_records(world: World) -> None:
    await world.create()
    consumer = await world.member(isolation_level="read_committed", partition_max_bytes=1)
    async with Producer(world.bootstrap, transactional_id=world.name) as producer:
        for value in range(5):
            with suppress(LookupError):
                async with producer.transaction():
                    await producer.send(world.name, b"%d" % value)
                    if value % 2 == 0:
                        raise LookupError
        async with producer.transaction():
            await producer.send(world.name, b"5")
            assert await take(consumer, 2) == [1, 3]
            await eventually(lambda: consumer.lag() == 1)  # It is the open transaction's record.
            assert await consumer.next_batch(100) is None
            await consumer.close()
    assert await world.committed() == {0: 10}


@every_protocol
@scenario(
    simulated="1+3",
    settings={
        "default.replication.factor": "3",
        "offsets.topic.replication.factor": "3",
        "group.consumer.session.timeout.ms": "45000",
    },
)
async def test_failovers_and_restarts_cause_no_duplicates(world: World, protocol: str) -> None:
    seen: list[tuple[int, int]] = []
    random = Random(world.name)
    session = {} if protocol == "consumer" else {"session_timeout_ms": 45_000}

    async def work(consumer: Consumer) -> None:
        async for record in consumer:
            await asyncio.sleep(0.05)
            seen.append((record.partition, record.offset))

    await world.create(4)
    members = []
    async with asyncio.TaskGroup() as tasks:
        for node in world.nodes:
            await world.write(*range(40), partitions=range(4))
            members.append(await world.member(protocol, **session))
            tasks.create_task(work(members[-1]))
            await asyncio.sleep(random.random())
            node.crash(power=False)
            if len(members) == 3:
                await members[0].close(30_000)
            await asyncio.sleep(1)
            node.start()
            await asyncio.sleep(3)
        await eventually(lambda: len(set(seen)) == 480)
        for each in members:
            each.stop()
    assert len(seen) == 480
