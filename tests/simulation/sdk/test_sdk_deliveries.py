"""After rare failures, a producer writes each record once or reports that it could not."""

import asyncio
from random import Random

import pytest
from simulation.sdk_world import intercept, refuse, simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.end_txn import EndTxnResponse
from minikafka.protocol.messages.init_producer_id import InitProducerIdResponse
from minikafka.protocol.messages.txn_offset_commit import TxnOffsetCommitResponse
from minikafka_client import (
    Admin,
    BrokerError,
    ConfigError,
    Consumer,
    NotConnected,
    Producer,
    ProducerFenced,
    TopicPartition,
    TransactionAborted,
    TransactionOutcomeUnknown,
)
from minikafka_client.producer.sender import Sender

pytestmark = pytest.mark.usefixtures("quiet")


@simulated("1+3")
async def test_only_keyless_records_leave_a_partition_without_a_leader(world):
    _, failing, healthy, _ = world.nodes
    await world.create([1], [2])
    values = [b"%d" % number for number in range(10)]
    async with Producer(healthy.address, batch_bytes=1) as producer:
        await producer.partitions("t")
        failing.stop()
        await failing.down.wait()
        keyless = [producer.send("t", value) for value in values]
        placed = [producer.send("t", b"key", key=b"a"), producer.send("t", b"pin", partition=0)]
        assert {each.batch.partition for each in keyless} == {0, 1}
        assert {(await each).partition for each in keyless} == {1}
        failing.start()
        assert [(await each).partition for each in placed] == [0, 0]
    stored = await world.stored()
    assert (stored[:2], sorted(stored[2:])) == ([b"key", b"pin"], values)


@simulated(1)
async def test_only_undeliverable_records_fail_without_idempotence(world):
    await world.create([1])
    options = {"enable_idempotence": False, "batch_bytes": 4 << 20}
    async with Producer(world.bootstrap, **options) as producer:
        astray = producer.send("t", b"astray", partition=1)
        with pytest.raises(BrokerError, match="MESSAGE_TOO_LARGE"):
            await producer.send_many("t", [b"before", bytes(2 << 20), b"after"])
        with pytest.raises(ConfigError, match="no partition 1"):
            await astray
    assert await world.stored() == [b"before", b"after"]


@simulated(1)
async def test_records_fail_if_a_new_producer_id_is_refused(world, monkeypatch):
    await world.create([1])
    async with Producer(world.bootstrap) as producer, Admin(world.bootstrap) as admin:
        await producer.send("t", b"deleted")
        await admin.delete_topic("t")
        await world.create([1])
        await producer.partitions("t")
        refusal = refuse(ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
        intercept(monkeypatch, InitProducerIdResponse, refusal)
        with pytest.raises(BrokerError, match="CLUSTER_AUTHORIZATION_FAILED"):
            await producer.send("t", b"refused")
        await producer.send("t", b"next")
    assert await world.stored() == [b"next"]


@simulated(1)
async def test_a_commit_that_is_cancelled_while_it_flushes_aborts(world):
    await world.create([1])
    async with Producer(world.bootstrap, transactional_id="x") as producer:
        await producer.begin_transaction()
        await producer.send("t", b"written")
        producer.post("t", b"in flight")
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0):
                await producer.commit_transaction()
        async with producer.transaction():
            producer.post("t", b"next")
    assert await world.stored() == [b"next"]


@simulated(1)
async def test_a_gap_in_the_sequence_numbers_aborts_the_transaction(world):
    await world.create([1])
    async with Producer(world.bootstrap, transactional_id="x") as producer:
        await producer.begin_transaction()
        await producer.send("t", b"before the gap")
        # To the broker, this looks as if it had lost an acknowledged record.
        producer._pipeline.accumulator.topics["t"].queues[0]._next_sequence += 1
        with pytest.raises(TransactionAborted, match="OUT_OF_ORDER_SEQUENCE_NUMBER"):
            await producer.send("t", b"after the gap")
        with pytest.raises(TransactionAborted):
            producer.post("t", b"too late")
        with pytest.raises(TransactionAborted):
            await producer.commit_transaction()
        async with producer.transaction():
            producer.post("t", b"next")
    assert await world.stored() == [b"next"]


@pytest.mark.parametrize(
    "codes",
    [
        [ErrorCode.REQUEST_TIMED_OUT, ErrorCode.INVALID_PRODUCER_ID_MAPPING],
        [ErrorCode.UNKNOWN_SERVER_ERROR],
    ],
)
@simulated(1)
async def test_a_commit_that_may_have_succeeded_is_not_reported_as_aborted(
    world, monkeypatch, codes
):
    await world.create([1])
    intercept(monkeypatch, EndTxnResponse, *map(refuse, codes))
    async with Producer(world.bootstrap, transactional_id="x") as producer:
        with pytest.raises(TransactionOutcomeUnknown, match=codes[-1].name):
            async with producer.transaction():
                producer.post("t", b"committed")
    assert await world.stored() == [b"committed"]


@simulated(1)
async def test_output_is_not_committed_after_its_input_was_revoked(world):
    await world.create([1])
    options = {"group": "g", "start": "earliest", "auto_commit_ms": None}
    async with (
        Producer(world.bootstrap, transactional_id="x") as producer,
        Consumer(world.bootstrap, "t", **options) as consumer,
    ):
        async with producer.transaction():
            producer.post("t", b"input")
        assert (await consumer.next_batch()).values() == [b"input"]
        await producer.begin_transaction()
        await producer.send("t", b"output")
        await consumer.unsubscribe()
        with pytest.raises(BrokerError, match="revoked"):
            await producer.send_offsets(consumer)
        with pytest.raises(TransactionAborted):
            await producer.commit_transaction()
    assert await world.stored() == [b"input"]


@simulated(1)
async def test_input_is_read_again_if_sending_its_offsets_is_cancelled(world, monkeypatch):
    await world.create([1])
    options = {"group": "g", "start": "earliest", "auto_commit_ms": None}
    async with (
        Producer(world.bootstrap, transactional_id="x") as producer,
        Consumer(world.bootstrap, "t", **options) as consumer,
    ):
        async with producer.transaction():
            producer.post("t", b"input")
        assert (await consumer.next_batch()).values() == [b"input"]
        intercept(monkeypatch, TxnOffsetCommitResponse, lambda _: asyncio.sleep(1))
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.5), producer.transaction(consumer):
                producer.post("t", b"output")
        assert (await consumer.next_batch(2000)).values() == [b"input"]
    assert await world.stored() == [b"input"]


@simulated(1)
async def test_late_offsets_of_an_aborted_transaction_do_not_affect_the_next(world, monkeypatch):
    async def begin_the_next_transaction(_):
        await producer.abort_transaction()
        await producer.begin_transaction()
        await producer.send("t", b"next")
        raise NotConnected("the response is lost")

    await world.create([1])
    async with (
        Producer(world.bootstrap, transactional_id="x") as producer,
        Consumer(world.bootstrap, group="g", auto_commit_ms=None) as consumer,
    ):
        await consumer.commit({("t", 0): 0})
        await producer.begin_transaction()
        await producer.send("t", b"aborted")
        intercept(monkeypatch, TxnOffsetCommitResponse, begin_the_next_transaction)
        with pytest.raises(BrokerError, match="INVALID_PRODUCER_EPOCH"):
            await producer.send_offsets(consumer, {TopicPartition("t", 0): 1})
        await producer.commit_transaction()
        assert await consumer.committed([("t", 0)]) == {("t", 0): 0}
    assert await world.stored() == [b"next"]


@simulated(1)
async def test_a_new_producer_id_waits_for_the_batch_in_flight(world, monkeypatch, caplog):
    on_response = Sender._on_response

    def delayed(*args):
        copies = [bytes(each) if isinstance(each, memoryview) else each for each in args]
        asyncio.get_running_loop().call_later(1, on_response, *copies)

    await world.create([1])
    async with Producer(world.bootstrap, batch_bytes=1) as producer:
        await producer.send("t", b"deleted")
        async with Admin(world.bootstrap) as admin:
            await admin.delete_topic("t")
        await world.create([1])
        monkeypatch.setattr(Sender, "_on_response", delayed)
        producer.post("t", b"in flight")
        await producer.partitions("t")
        await producer.send("t", b"next")
    assert await world.stored() == [b"in flight", b"next"]
    assert not caplog.records, "no background task may fail"


@simulated("1+3")
async def test_keyless_records_do_not_join_a_batch_that_waits_for_a_leader(world):
    await world.create([1], [2])
    async with Producer(world.nodes[3].address, linger_ms=5000) as producer:
        await producer.partitions("t")
        stuck = producer.send("t", b"early").batch.partition
        producer.post("t", b"pin", partition=stuck)
        failing = world.nodes[1 + stuck]
        failing.stop()
        await failing.down.wait()
        await producer.partitions("t")
        late = await asyncio.wait_for(producer.send("t", b"late"), 6)
        assert late.partition != stuck
        failing.start()
        await producer.flush()
    assert sorted(await world.stored()) == [b"early", b"late", b"pin"]


@simulated(1, {"socket.request.max.bytes": "400000"})
async def test_batches_that_compression_enlarges_are_sent_separately(world):
    await world.create([1], [1])
    # For some of these sizes, both batches fit into one request only until they are compressed.
    large = [Random(size).randbytes(size) for size in range(398_550, 398_850, 50)]
    small = [value[:1000] for value in large]
    async with Producer(world.bootstrap, compression="gzip", max_request_bytes=400_000) as producer:
        await producer.partitions("t")
        for values in zip(small, large, strict=True):
            for partition, value in enumerate(values):
                producer.post("t", value, partition=partition)
            await producer.flush(2000)
        assert producer.metrics()["record-retry-total"] == 0
    assert await world.stored() == small + large


@simulated(1)
async def test_timeout_fences_a_lone_producer_with_transaction_version_1(world):
    await world.create([1])
    async with Admin(world.bootstrap) as admin:
        await admin.update_features({"transaction.version": 1}, downgrade=True)
    options = {"transactional_id": "slow", "transaction_timeout_ms": 1_000}
    async with Producer(world.bootstrap, **options) as producer:
        await producer.begin_transaction()
        await producer.send("t", b"too slow")
        await asyncio.sleep(15)
        with pytest.raises(ProducerFenced, match="transaction_timeout_ms"):
            await producer.commit_transaction()
    assert await world.stored() == []


@simulated(1)
async def test_lost_response_from_a_recreated_topic_causes_no_duplicate(world, monkeypatch):
    def lose_response(sender, channel, *args):
        monkeypatch.undo()
        channel.close()
        sender._on_response(channel, *args[:-3], None, 0, None)

    await world.create([1])
    async with Producer(world.bootstrap) as producer, Admin(world.bootstrap) as admin:
        await producer.send("t", b"old")
        await admin.delete_topic("t")
        await world.create([1])
        monkeypatch.setattr(Sender, "_on_response", lose_response)
        await producer.send("t", b"once")
    assert await world.stored() == [b"once"]


@simulated(1)
async def test_send_many_gives_each_record_its_timestamp(world):
    await world.create([1])
    times = [1_700_000_000_000 - number for number in range(5000)]
    async with Producer(world.bootstrap, buffer_bytes=1 << 16) as producer:
        before_ms = (await producer.send("t", b"")).timestamp_ms
        await producer.send_many("t", [b""] * 5002, timestamps_ms=[*times, 0, None])
    async with Consumer(world.bootstrap) as consumer:
        consumer.assign([TopicPartition("t", 0)])
        consumer.seek(TopicPartition("t", 0), 1)
        stored = []
        while len(stored) < 5002:
            stored += [each.timestamp_ms for each in await consumer.next_batch()]
    assert stored[:-1] == [*times, 0]
    assert stored[-1] >= before_ms


@simulated(1)
async def test_send_many_sends_nothing_if_a_timestamp_is_invalid(world):
    await world.create([1])
    async with Producer(world.bootstrap) as producer:
        for times, kind, text in (
            ([1, 1.5], TypeError, "timestamp_ms must be int, not float"),
            ([1, -2], ConfigError, "timestamp_ms is -2"),
            ([1], ConfigError, "1 timestamps for 2 values"),
            (1, TypeError, "one timestamp for each value"),
        ):
            with pytest.raises(kind, match=text):
                await producer.send_many("t", [b"a", b"b"], timestamps_ms=times)
    assert await world.stored() == []
