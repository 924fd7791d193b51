"""A consumer's position and committed offset stay right after rare responses and races."""

import asyncio
from types import SimpleNamespace

import pytest
from simulation.sdk_world import intercept, refuse, simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import FetchResponse
from minikafka.protocol.messages.list_offsets import ListOffsetsResponse
from minikafka.protocol.messages.offset_commit import OffsetCommitResponse
from minikafka.sim.cluster.topologies import rack_of
from minikafka_client import (
    Admin,
    BrokerError,
    Consumer,
    Producer,
    Timeout,
    TopicPartition,
    fetched,
)

pytestmark = pytest.mark.usefixtures("quiet")

A, B = TopicPartition("t", 0), TopicPartition("t", 1)


async def write(world, *partitions):
    """Write one batch of three records to each partition."""
    async with Producer(world.bootstrap) as producer:
        for each in partitions:
            await producer.send_many("t", [bytes(100)] * 3, partition=each.partition)


async def read(consumer, timeout_ms=700):
    return [record.offset async for record in consumer.records(timeout_ms)]


async def committed(world):
    async with Admin(world.bootstrap) as admin:
        return await admin.list_group_offsets("g")


def standalone(world, **options):
    return Consumer(world.bootstrap, group="g", start="earliest", **options)


@simulated(1)
async def test_the_offset_of_an_earlier_assignment_does_not_undo_a_commit(world):
    await world.create([1], [1])
    await write(world, A)
    async with standalone(world) as consumer:
        consumer.assign([A])
        assert await read(consumer) == [0, 1, 2]
        consumer.assign([B])
        await write(world, A)
        consumer.assign([A])
        assert (await read(consumer))[-1] == 5
        await consumer.commit()
    assert await committed(world) == {A: 6}


@simulated(1)
async def test_the_offset_of_an_unassigned_partition_is_committed_once(world, monkeypatch):
    await world.create([1], [1])
    await write(world, A, B)
    async with standalone(world) as consumer, standalone(world) as successor:

        async def during_auto_commit(_):
            consumer.seek(B, 2)
            consumer.assign([])
            await successor.commit({A: 7})

        consumer.assign([A, B])
        assert len(await read(consumer)) == 6
        consumer.assign([B])
        intercept(monkeypatch, OffsetCommitResponse, during_auto_commit)
        await asyncio.sleep(5)
    assert await committed(world) == {A: 7, B: 2}


@simulated(1)
async def test_an_assignment_during_a_commit_does_not_undo_it(world, monkeypatch):
    await world.create([1])
    await write(world, A)
    async with standalone(world) as consumer:

        async def unassign(_):
            consumer.assign([])

        consumer.assign([A])
        assert await read(consumer) == [0, 1, 2]
        intercept(monkeypatch, OffsetCommitResponse, unassign)
        await consumer.commit({A: 7})
    assert await committed(world) == {A: 7}


@simulated(1)
async def test_a_partly_rejected_commit_does_not_repeat_an_unassigned_offset(world, monkeypatch):
    async def reject_b(response):
        (result,) = (p for p in response.topics[0].partitions if p.partition_index == B.partition)
        result.error_code = ErrorCode.TOPIC_AUTHORIZATION_FAILED

    await world.create([1], [1])
    await write(world, A, B)
    async with standalone(world) as consumer, standalone(world) as successor:
        consumer.assign([A, B])
        assert len(await read(consumer)) == 6
        consumer.assign([B])
        intercept(monkeypatch, OffsetCommitResponse, reject_b)
        with pytest.raises(BrokerError, match="TOPIC_AUTHORIZATION_FAILED"):
            await read(consumer, 6000)
        await successor.commit({A: 7})
    assert await committed(world) == {A: 7, B: 3}


@simulated(1)
async def test_offsets_that_are_not_committed_are_reported(world, monkeypatch):
    await world.create([1])
    await write(world, A)
    async with standalone(world, auto_commit_ms=1000) as consumer:
        with pytest.raises(BrokerError, match="UNKNOWN_TOPIC"):
            await consumer.commit({A: 1, ("missing", 0): 1})

        intercept(monkeypatch, OffsetCommitResponse, lambda _: asyncio.sleep(0.2))
        results = await asyncio.gather(
            consumer.commit({A: 1}), consumer.commit({A: 2}, timeout_ms=100), return_exceptions=True
        )
        assert isinstance(results[1], Timeout)

        # A group with members refuses the commits of other consumers.
        async with Consumer(world.bootstrap, "t", group="g", auto_commit_ms=None) as member:
            assert await read(member) == [1, 2]
            consumer.assign([A])
            with pytest.raises(BrokerError, match="UNKNOWN_MEMBER_ID"):
                await read(consumer, 2000)
            assert await committed(world) == {A: 1}
    assert await committed(world) == {A: 3}


@simulated(1)
async def test_renewing_an_offset_does_not_undo_the_commit_of_another_client(world):
    await world.create([1])
    await write(world, A)
    async with standalone(world, auto_commit_ms=100) as idle, standalone(world) as other:
        idle.assign([A])
        assert await read(idle) == [0, 1, 2]
        await other.commit({A: 7})
        await asyncio.sleep(1)
    assert await committed(world) == {A: 7}


@pytest.mark.parametrize("delay_s", [0, 5], ids=["at once", "after the preference has expired"])
@simulated("1+3", {"replica.lag.time.max.ms": "1000"}, racks=True)
async def test_a_lagging_follower_does_not_reset_the_position(world, monkeypatch, delay_s):
    redirects = []

    async def delay(response):
        (data,) = response.responses[0].partitions
        redirects.append(data.preferred_read_replica)
        # This is how a follower of Apache Kafka answers.
        data.error_code, data.preferred_read_replica = ErrorCode.OFFSET_OUT_OF_RANGE, -1
        await asyncio.sleep(delay_s)

    await world.create([1, 2])
    await write(world, A)
    options = {"start": "earliest", "client_rack": rack_of(2), "metadata_max_age_ms": 6000}
    async with Consumer(world.bootstrap, "t", **options) as consumer:
        assert await read(consumer) == [0, 1, 2]
        consumer.pause()
        world.network.cut("b1", "b2")
        await write(world, A)
        intercept(monkeypatch, FetchResponse, delay)
        consumer.seek(A, 6)
        consumer.resume()
        assert await read(consumer, 1000 * (delay_s + 1)) == []
        await write(world, A)
        assert await read(consumer) == [6, 7, 8]
    assert redirects == [1]


@simulated(1)
async def test_failed_and_redirected_fetches_are_repeated(world, monkeypatch):
    def without_records(field, value):
        async def handler(response):
            (data,) = response.responses[0].partitions
            data.records = None
            setattr(data, field, value)

        return handler

    await world.create([1])
    await write(world, A)
    waiting = intercept(
        monkeypatch,
        FetchResponse,
        refuse(ErrorCode.FETCH_SESSION_ID_NOT_FOUND),
        without_records("error_code", ErrorCode.UNKNOWN_SERVER_ERROR),
        without_records("preferred_read_replica", 99),
    )
    async with Consumer(world.bootstrap, "t", start="earliest") as consumer:
        assert await read(consumer, 2000) == [0, 1, 2]
    assert not waiting


@simulated(1)
async def test_buffered_records_are_returned_before_the_position_is_reset(world, monkeypatch):
    async def delete_the_next_batch(_):
        await write(world, A, A)
        async with Admin(world.bootstrap) as admin:
            await admin.delete_records({A: 6})

    await world.create([1])
    await write(world, A)
    intercept(monkeypatch, FetchResponse, delete_the_next_batch)
    async with Consumer(world.bootstrap, "t", start="earliest") as consumer:
        await asyncio.sleep(0.5)
        assert await read(consumer, 1500) == [0, 1, 2, 6, 7, 8]


@simulated(1)
async def test_records_that_a_paused_partition_discards_are_fetched_again(world):
    await world.create([1], [1])
    await write(world, A, B)
    async with Consumer(world.bootstrap, "t", start="earliest", max_buffered_bytes=1) as consumer:
        for _ in (A, B):
            record = await anext(consumer.records(1000))
            consumer.pause(("t", record.partition))
        assert await read(consumer) == []
        consumer.resume()
        assert await read(consumer) == [1, 2, 1, 2]
        assert consumer.metrics()["records-consumed-total"] == 8


@simulated(1)
async def test_a_late_offset_lookup_does_not_override_a_seek(world, monkeypatch):
    await world.create([1])
    await write(world, A)
    async with Consumer(world.bootstrap, start="latest") as consumer:

        async def seek_during_the_lookup_of_the_end(_):
            consumer.seek_to_start(A)

        waiting = intercept(monkeypatch, ListOffsetsResponse, seek_during_the_lookup_of_the_end)
        consumer.assign([A])
        assert await read(consumer) == [0, 1, 2]
    assert not waiting


@simulated(1)
async def test_a_seek_discards_the_batch_that_a_thread_is_decoding(world, monkeypatch):
    async def slowly(function, *args):
        await asyncio.sleep(1)
        return function(*args)

    await world.create([1])
    await write(world, A, A)
    monkeypatch.setattr(fetched, "_SMALL", fetched._SMALL._replace(records=2))
    monkeypatch.setattr(fetched, "asyncio", SimpleNamespace(to_thread=slowly))
    async with Consumer(world.bootstrap, "t", start="earliest") as consumer:
        asyncio.get_running_loop().call_later(0.2, consumer.seek, A, 4)
        assert await read(consumer, 3000) == [4, 5]


@simulated(1)
async def test_a_failed_task_does_not_return_a_record_that_a_seek_has_skipped(world):
    await world.create([1])
    await write(world, A)
    async with Consumer(world.bootstrap, "t", start="earliest") as consumer:

        async def skip_and_fail():
            async for _ in consumer:
                consumer.seek(A, 2)
                raise ValueError("the handler fails")

        with pytest.raises(ValueError, match="the handler fails"):
            await asyncio.create_task(skip_and_fail())
        assert await read(consumer) == [2]


@simulated(3, {"min.insync.replicas": "1"})
async def test_raw_batches_are_not_read_from_a_former_leader(world):
    await world.create([1, 2])
    await write(world, A)
    async with Admin(world.bootstrap) as reader, Admin(world.bootstrap) as operator:
        assert len(await reader.read_batches(A, 0)) == 1
        await operator.alter_partition_reassignments({A: [2, 1]})
        await operator.elect_leaders([A])
        await write(world, A)
        world.network.cut("b1", "b2")
        await write(world, A)
        assert len(await reader.read_batches(A, 0)) == 3


@simulated(1)
async def test_raw_batches_below_a_new_leaders_reported_end_stay_undecided(world, monkeypatch):
    async def pass_the_first_transaction(response):
        """A new leader does this if that transaction's marker is not committed yet."""
        response.responses[0].partitions[0].last_stable_offset = 1

    await world.create([1])
    async with (
        Admin(world.bootstrap) as admin,
        Producer(world.bootstrap, transactional_id="first") as first,
        Producer(world.bootstrap, transactional_id="second") as second,
    ):
        for producer in first, second:
            await producer.begin_transaction()
            await producer.send(A.topic, b"value", partition=A.partition)
        intercept(monkeypatch, FetchResponse, pass_the_first_transaction)
        assert [each.kind for each in await admin.read_batches(A, 0)] == ["undecided"] * 2
