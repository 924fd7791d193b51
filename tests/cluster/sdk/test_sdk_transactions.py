"""The reported outcome of a transaction matches what consumers see, in both protocol versions."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.relay import Relay
from harness.sdk.sdk_topics import committed_values, new_topic

from minikafka.protocol.apis import ApiKey
from minikafka_client import (
    Admin,
    ConfigError,
    Consumer,
    NewTopic,
    Producer,
    ProducerFenced,
    Timeout,
    TopicPartition,
    TransactionAborted,
    TransactionOutcomeUnknown,
    TransactionStateError,
)

SETTINGS = {
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "100",
    "transaction.state.log.num.partitions": "1",
}


@dataclass
class Stage:
    broker: RunningBroker
    relay: Relay
    topic: str
    version: int

    def producer(self, **options: Any) -> Producer:
        options |= {"retry_backoff_ms": 10, "connect_timeout_ms": 30_000}
        return Producer(self.relay.bootstrap, transactional_id=self.topic, **options)

    async def write(self, producer: Producer, *values: bytes, **options: Any) -> None:
        async with producer.transaction(**options):
            for value in values:
                producer.post(self.topic, value)

    async def begin_with(self, producer: Producer, value: bytes) -> None:
        await producer.begin_transaction()
        await producer.send(self.topic, value)

    async def committed(self) -> list[bytes | None]:
        return await committed_values(self.broker, self.topic)

    async def source(self, *values: bytes) -> TopicPartition:
        topic = await new_topic(self.broker)
        async with Producer(self.broker.bootstrap) as producer:
            await producer.send_many(topic, values)
        return TopicPartition(topic, 0)

    def consumer(self, source: TopicPartition, **options: Any) -> Consumer:
        options |= {"start": "earliest", "fetch_max_wait_ms": 20}
        return Consumer(self.broker.bootstrap, source.topic, group=self.topic, **options)


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    with RunningBroker(tmp_path_factory.mktemp("transactions"), SETTINGS) as running:
        yield running


@pytest.fixture(params=[1, 2], ids=["v1", "v2"])
async def stage(broker: RunningBroker, request: pytest.FixtureRequest) -> AsyncIterator[Stage]:
    async with Relay(broker) as relay:
        if request.param == 1:
            relay.hide_feature("transaction.version")
        topic = await new_topic(broker, configs={"max.message.bytes": "5000"})
        yield Stage(broker, relay, topic, request.param)


@pytest.fixture
async def producer(stage: Stage) -> AsyncIterator[Producer]:
    async with stage.producer() as started:
        yield started


async def test_commit_and_abort(stage: Stage, producer: Producer) -> None:
    async def failing() -> None:
        async with producer.transaction():
            await producer.send(stage.topic, b"written")
            producer.post(stage.topic, b"queued")
            raise KeyError

    await stage.write(producer)
    await stage.write(producer, b"a", b"b")
    with pytest.raises(KeyError):
        await failing()
    split = [b"%100d" % number for number in range(200)]
    await stage.write(producer, *split)
    assert await stage.committed() == [b"a", b"b", *split]
    assert (ApiKey.ADD_PARTITIONS_TO_TXN in stage.relay.versions) == (stage.version == 1)
    assert stage.relay.versions[ApiKey.END_TXN] == {1: 4, 2: 5}[stage.version]
    assert (producer.metrics()["txn-commit-total"], producer.metrics()["txn-abort-total"]) == (3, 1)


async def test_failed_record_aborts_the_transaction_even_if_not_awaited(
    stage: Stage, producer: Producer
) -> None:
    with pytest.raises(TransactionAborted, match="MESSAGE_TOO_LARGE") as raised:
        await stage.write(producer, b"before", b"x" * 6000, b"after")
    assert not raised.value.retriable
    await stage.write(producer, b"next")
    assert await stage.committed() == [b"next"]


@pytest.mark.parametrize("while_open", [False, True])
async def test_newer_producer_fences_the_older_one(
    stage: Stage, producer: Producer, while_open: bool
) -> None:
    await stage.write(producer, b"old")
    if while_open:
        await stage.begin_with(producer, b"zombie")
    async with stage.producer() as successor:
        with pytest.raises(ProducerFenced):
            await (
                producer.commit_transaction() if while_open else stage.write(producer, b"zombie")
            )
        with pytest.raises(ProducerFenced):
            await producer.begin_transaction()
        await stage.write(successor, b"new")
    assert await stage.committed() == [b"old", b"new"]


@pytest.mark.parametrize("writes_again", [False, True])
async def test_a_transaction_timeout_is_not_fencing(stage: Stage, writes_again: bool) -> None:
    """This case comes from librdkafka#3297."""
    async with stage.producer(transaction_timeout_ms=700) as producer:
        await stage.begin_with(producer, b"too slow")
        assert await stage.committed() == []
        if writes_again:
            producer.post(stage.topic, b"too late")
        with pytest.raises(TransactionAborted, match="transaction_timeout_ms") as raised:
            await producer.commit_transaction()
        assert raised.value.retriable
        while not await stage.committed():
            # A busy machine may hit the transaction timeout again.
            with contextlib.suppress(TransactionAborted):
                await stage.write(producer, b"next")
    assert await stage.committed() == [b"next"]


async def test_commit_outcome_is_unknown_until_the_coordinator_responds(
    stage: Stage, producer: Producer
) -> None:
    """This case comes from librdkafka#3003, #4016 and KAFKA-7763."""
    await stage.begin_with(producer, b"in doubt")
    stage.relay.hold(ApiKey.END_TXN)
    with pytest.raises(TransactionOutcomeUnknown):
        await producer.commit_transaction(50)
    with pytest.raises(TransactionStateError):
        await producer.abort_transaction()
    with pytest.raises(Timeout):
        await producer.begin_transaction(10)
    await stage.relay.release()
    steps = asyncio.Barrier(2)

    async def another_task() -> None:
        await stage.begin_with(producer, b"another task's")
        await steps.wait()
        await steps.wait()
        await producer.abort_transaction()

    other = asyncio.create_task(another_task())
    await steps.wait()
    await producer.commit_transaction()
    await asyncio.gather(steps.wait(), other)
    await stage.write(producer, b"next")
    assert await stage.committed() == [b"in doubt", b"next"]


async def test_outcome_is_unknown_if_fenced_after_a_lost_commit_response(
    stage: Stage, producer: Producer
) -> None:
    await stage.begin_with(producer, b"committed")
    stage.relay.responses_to_lose[ApiKey.END_TXN] = 1
    stage.relay.hold(ApiKey.FIND_COORDINATOR)
    commit = asyncio.create_task(producer.commit_transaction())
    assert await stage.committed() == [b"committed"]
    async with Producer(stage.broker.bootstrap, transactional_id=stage.topic):
        await stage.relay.release()
        with pytest.raises(TransactionOutcomeUnknown):
            await commit
    with pytest.raises(ProducerFenced):
        await producer.begin_transaction()


async def test_a_commit_that_cannot_flush_aborts(stage: Stage, producer: Producer) -> None:
    """librdkafka#3041. The delayed batch must not become part of the next transaction."""
    stage.relay.hold(ApiKey.PRODUCE)
    await producer.begin_transaction()
    producer.post(stage.topic, b"delayed")
    await stage.relay.until_holding(ApiKey.PRODUCE)
    with pytest.raises(TransactionAborted, match="not acknowledged"):
        await producer.commit_transaction(20)
    async with producer.transaction():
        producer.post(stage.topic, b"next")
        await stage.relay.release()
    assert await stage.committed() == [b"next"]


async def test_a_clean_abort_needs_no_new_producer_id(stage: Stage, producer: Producer) -> None:
    stage.relay.hold(ApiKey.INIT_PRODUCER_ID)
    await stage.begin_with(producer, b"aborted")
    await producer.abort_transaction(10_000)
    await stage.write(producer, b"next")
    assert await stage.committed() == [b"next"]


async def test_lost_responses_do_not_change_the_outcome(stage: Stage, producer: Producer) -> None:
    apis = (ApiKey.PRODUCE, ApiKey.END_TXN, ApiKey.ADD_PARTITIONS_TO_TXN, ApiKey.INIT_PRODUCER_ID)
    for value in (b"first", b"aborted", b"last"):
        stage.relay.responses_to_lose.update(apis)
        await stage.begin_with(producer, value)
        await (producer.abort_transaction if value == b"aborted" else producer.commit_transaction)()
    assert await stage.committed() == [b"first", b"last"]


async def test_cancellation_and_close_abort(stage: Stage, producer: Producer) -> None:
    async def cancelled() -> None:
        async with asyncio.timeout(None) as timeout, producer.transaction():
            await producer.send(stage.topic, b"cancelled")
            timeout.reschedule(0)
            await asyncio.Event().wait()

    with pytest.raises(TimeoutError):
        await cancelled()
    await stage.write(producer, b"kept")
    await stage.begin_with(producer, b"left open")
    await producer.close()
    assert await stage.committed() == [b"kept"]


async def test_concurrent_transactions_are_serialized_and_misuse_raises(
    stage: Stage, producer: Producer
) -> None:
    await asyncio.gather(*(stage.write(producer, name, name) for name in (b"a", b"b", b"c")))
    with pytest.raises(TransactionStateError, match="only inside"):
        producer.post(stage.topic, b"outside")
    async with producer.transaction():
        with pytest.raises(TransactionStateError, match="nested"):
            await stage.write(producer, b"nested")
    assert await stage.committed() == [b"a", b"a", b"b", b"b", b"c", b"c"]
    async with Producer(stage.broker.bootstrap) as plain:
        with pytest.raises(ConfigError, match="transactional_id"):
            plain.transaction()


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
async def test_aborted_input_is_read_again(stage: Stage, producer: Producer, protocol: str) -> None:
    source = await stage.source(b"a", b"b", b"c")
    fail_once = {b"a", b"b"}
    async with stage.consumer(source, group_protocol=protocol) as consumer:
        async for record in consumer:
            with contextlib.suppress(KeyError):
                async with producer.transaction(consumer):
                    await producer.send(stage.topic, record.value)
                    if record.value in fail_once:
                        fail_once.remove(record.value)
                        await producer.send_offsets(consumer)
                        raise KeyError
            if record.value == b"c":
                break
        assert await consumer.committed([source]) == {source: 3}
    assert await stage.committed() == [b"a", b"b", b"c"]


async def test_offsets_of_a_former_member_are_refused(stage: Stage, producer: Producer) -> None:
    source = await stage.source(b"a")
    stage.relay.hold(ApiKey.TXN_OFFSET_COMMIT)
    async with stage.consumer(source) as consumer:
        await consumer.next_batch()
        late = asyncio.create_task(stage.write(producer, b"a", consumer=consumer))
        await stage.relay.until_holding(ApiKey.TXN_OFFSET_COMMIT)
    async with stage.consumer(source) as successor:
        await successor.next_batch()
        await stage.relay.release()
        with pytest.raises(TransactionAborted, match="UNKNOWN_MEMBER_ID"):
            await late
        await stage.write(producer, b"a", consumer=successor)
    assert await stage.committed() == [b"a"]


async def copy_next(stage: Stage, producer: Producer, consumer: Consumer) -> None:
    (record,) = await consumer.poll(max_records=1, timeout_ms=30_000)
    await stage.write(producer, record.value, consumer=consumer)


async def test_a_start_before_the_groups_offset_aborts(stage: Stage, producer: Producer) -> None:
    source = await stage.source(b"a", b"b", b"c", b"d")
    bootstrap = stage.broker.bootstrap
    async with Consumer(bootstrap, group=stage.topic, start="earliest") as consumer:
        consumer.assign([source])
        await consumer.position(source)
        async with Admin(bootstrap) as admin:
            await admin.alter_group_offsets(stage.topic, {source: 2})
        with pytest.raises(TransactionAborted, match="before the committed offset"):
            await copy_next(stage, producer, consumer)
        await copy_next(stage, producer, consumer)
        await copy_next(stage, producer, consumer)
    assert await stage.committed() == [b"c", b"d"]


async def test_a_recreated_topics_old_offset_aborts_nothing(
    stage: Stage, producer: Producer
) -> None:
    source = await stage.source(b"a")
    bootstrap = stage.broker.bootstrap
    async with stage.consumer(source) as consumer, Admin(bootstrap) as admin:
        await copy_next(stage, producer, consumer)
        await admin.delete_topic(source.topic)
        await admin.create_topic(NewTopic(source.topic, 1))
        async with Producer(bootstrap) as writer:
            await writer.send_many(source.topic, [b"b", b"c"])
        await copy_next(stage, producer, consumer)
        await copy_next(stage, producer, consumer)
    assert await stage.committed() == [b"a", b"b", b"c"]
