"""A transaction aborts if its consumer has begun before the group's offset, and only then.

Here an administrator moves that offset. `test_sdk_isolated_coordinator.py` has the real cause.
"""

import asyncio

import pytest
from simulation.sdk.test_sdk_commit_races import INPUT, member, write
from simulation.sdk.test_sdk_transaction_owners import producing
from simulation.sdk_world import simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.offset_commit import OffsetCommitResponse
from minikafka.protocol.messages.offset_fetch import OffsetFetchResponse
from minikafka_client import Admin, NotConnected, Timeout, TransactionAborted
from minikafka_client.cluster import Cluster

pytestmark = pytest.mark.usefixtures("quiet")

VALUES = [b"0", b"1", b"2", b"3"]


async def begin(consumer):
    consumer.assign([INPUT])
    await consumer.position(INPUT)


async def move(world, offset):
    async with Admin(world.bootstrap) as admin:
        await admin.alter_group_offsets("g", {INPUT: offset})


async def copy(consumer, producer):
    (record,) = await consumer.poll(max_records=1)
    async with producer.transaction(consumer) as transaction:
        transaction.post("t", record.value)


def watch_lookups(monkeypatch, producer, errors=()):
    """Return the list of the producer's OffsetFetch responses. The first ones get `errors`."""

    async def watched(cluster, *args, **options):
        response = await ask(cluster, *args, **options)
        if isinstance(response, OffsetFetchResponse) and cluster is producer._pipeline.cluster:
            response.groups[0].error_code = next(remaining, 0)
            responses.append(response)
        return response

    ask, responses, remaining = Cluster.ask, [], iter(errors)
    monkeypatch.setattr(Cluster, "ask", watched)
    return responses


@pytest.mark.parametrize("version", [1, 2])
@simulated(1)
async def test_each_lookup_is_confirmed_once(world, monkeypatch, version):
    await write(world, *VALUES)
    async with Admin(world.bootstrap) as admin:
        await admin.update_features({"transaction.version": version}, downgrade=True)
    async with producing(world) as producer, member(world) as consumer:
        lookups = watch_lookups(monkeypatch, producer)
        for expected_count in (1, 2):
            await copy(consumer, producer)
            await copy(consumer, producer)
            assert len(lookups) == expected_count
            consumer.seek_to_committed()
    assert await world.stored() == VALUES


@pytest.mark.parametrize("change", ["zero", "backwards", "seek", "commit"])
@simulated(1)
async def test_a_right_start_aborts_nothing(world, change):
    await write(world, *VALUES)
    async with producing(world) as producer, member(world, []) as consumer:
        if change in ("backwards", "seek"):
            await move(world, 2)
        await begin(consumer)
        if change == "seek":
            await move(world, 3)
            consumer.seek(INPUT, 1)
        elif change == "commit":
            await consumer.poll(max_records=1)
            await consumer.commit()
        else:
            await move(world, 0)
        await copy(consumer, producer)
    assert await world.stored() == [{"zero": b"0", "backwards": b"2"}.get(change, b"1")]


@pytest.mark.parametrize("has_read", [False, True])
@simulated(1)
async def test_every_attempt_fails_until_the_consumer_is_rewound(world, has_read):
    await write(world, *VALUES)
    async with producing(world) as producer, member(world, []) as consumer:
        await begin(consumer)
        await move(world, 2)
        if has_read:
            await consumer.poll(max_records=1)
        for _ in range(2):
            with pytest.raises(TransactionAborted, match=r"call seek_to_committed\(\)") as raised:
                async with producer.transaction() as transaction:
                    await transaction.send_offsets(consumer, {INPUT: 1})
            assert raised.value.retriable
        consumer.seek_to_committed()
        await copy(consumer, producer)
    assert await world.stored() == [b"2"]


@simulated(1)
async def test_a_failed_confirmation_is_repeated(world, monkeypatch):
    await write(world, *VALUES)
    async with producing(world) as producer, member(world, []) as consumer:
        await begin(consumer)
        await move(world, 2)
        watch_lookups(monkeypatch, producer, [ErrorCode.NOT_COORDINATOR])
        with pytest.raises(TransactionAborted, match="before the committed offset"):
            await copy(consumer, producer)
        await copy(consumer, producer)
    assert await world.stored() == [b"2"]


@simulated(1)
async def test_an_old_offset_that_has_expired_is_confirmed_too(world):
    await write(world, *VALUES)
    await move(world, 0)
    async with Admin(world.bootstrap) as admin:
        await admin.delete_records({INPUT: 1})
    async with producing(world) as producer, member(world, []) as consumer:
        await begin(consumer)
        await asyncio.sleep(2)  # The consumer jumps to the start of the log.
        await move(world, 3)
        with pytest.raises(TransactionAborted, match="before the committed offset"):
            await copy(consumer, producer)
        await copy(consumer, producer)
    assert await world.stored() == [b"3"]


@simulated(1)
async def test_a_commit_without_a_response_costs_one_abort(world, monkeypatch):
    """The consumer cannot tell that commit from one which an isolated node has never stored."""

    async def lose_commit_responses(cluster, *args, **options):
        if isinstance(response := await ask(cluster, *args, **options), OffsetCommitResponse):
            raise NotConnected("the response is lost")
        return response

    await write(world, *VALUES)
    ask = Cluster.ask
    monkeypatch.setattr(Cluster, "ask", lose_commit_responses)
    async with producing(world) as producer, member(world) as consumer:
        await consumer.poll(max_records=1)
        with pytest.raises(Timeout):
            await consumer.commit(timeout_ms=1000)
        with pytest.raises(TransactionAborted, match="before the committed offset"):
            await copy(consumer, producer)
        await copy(consumer, producer)
    assert await world.stored() == [b"1"]
