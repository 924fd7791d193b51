"""A fenced producer leaves its successor alone, and one that has only timed out recovers."""

import asyncio

import pytest
from simulation.sdk_world import intercept, refuse, simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.end_txn import EndTxnResponse
from minikafka.protocol.messages.init_producer_id import InitProducerIdResponse
from minikafka_client import Producer, ProducerFenced, TransactionAborted

pytestmark = pytest.mark.usefixtures("quiet")


async def write(producer, value):
    async with producer.transaction():
        await producer.send("t", value)


async def unchanged(response):
    pass


@pytest.mark.parametrize("is_open", [False, True])
@simulated(1)
async def test_fenced_producer_does_not_ask_for_a_new_epoch(world, monkeypatch, is_open):
    """On Apache Kafka, that request would abort the successor's transaction."""
    await world.create([1])
    async with Producer(world.bootstrap, transactional_id="x") as old:
        if is_open:
            await old.begin_transaction()
            await old.send("t", b"old")
        async with Producer(world.bootstrap, transactional_id="x") as new:
            unused = intercept(monkeypatch, InitProducerIdResponse, unchanged)
            async with new.transaction():
                await new.send("t", b"new")
                with pytest.raises(ProducerFenced):
                    await (old.commit_transaction() if is_open else write(old, b"old"))
    assert unused
    assert await world.stored() == [b"new"]


@pytest.mark.parametrize(
    "answers",
    [[], [ErrorCode.PRODUCER_FENCED], [ErrorCode.NOT_COORDINATOR, ErrorCode.PRODUCER_FENCED]],
    ids=["as stored", "fenced", "fenced after a retry"],
)
@simulated(1)
async def test_timed_out_producer_recovers_whatever_its_commit_gets(world, monkeypatch, answers):
    """Since KAFKA-20785, Apache Kafka answers such a commit with `PRODUCER_FENCED`."""
    await world.create([1])
    options = {"transactional_id": "x", "transaction_timeout_ms": 1_000}
    async with Producer(world.bootstrap, **options) as producer:
        await producer.begin_transaction()
        await producer.send("t", b"too slow")
        await asyncio.sleep(15)
        intercept(monkeypatch, EndTxnResponse, *map(refuse, answers))
        with pytest.raises(TransactionAborted):
            await producer.commit_transaction()
        await write(producer, b"next")
    assert await world.stored() == [b"next"]


@pytest.mark.parametrize("writes_again", [False, True])
@simulated(1)
async def test_timed_out_producer_recovers_after_a_restart_of_its_coordinator(world, writes_again):
    (node,) = world.nodes
    await world.create([1])
    options = {"transactional_id": "x", "transaction_timeout_ms": 5_000}
    async with Producer(world.bootstrap, **options) as producer:
        await producer.begin_transaction()
        await producer.send("t", b"too slow")
        await asyncio.sleep(20)
        node.stop()
        await node.down.wait()
        await world.start()
        if writes_again:
            producer.post("t", b"too late")
        with pytest.raises(TransactionAborted):
            await producer.commit_transaction()
        await write(producer, b"next")
    assert await world.stored() == [b"next"]
