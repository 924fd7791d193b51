"""`ShareConsumer` finishes each record once, and unfinished records are delivered again."""

import asyncio
import pickle
from collections.abc import AsyncIterator

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.relay import Relay
from harness.sdk.queue_stage import QueueStage, queue_staged
from harness.waiting import eventually

from minikafka.protocol.apis import ApiKey
from minikafka_client import (
    Admin,
    BrokerError,
    ClientError,
    Closed,
    ConfigError,
    DeserializationError,
    Producer,
    ShareConsumer,
    TopicPartition,
)

TIMEOUT_MS = 30_000


@pytest.fixture
async def queue(shared_broker: RunningBroker) -> AsyncIterator[QueueStage]:
    async with queue_staged(shared_broker) as stage:
        yield stage


async def test_more_workers_than_partitions_share_the_records(queue: QueueStage) -> None:
    await queue.fill(30)
    seen: list[int] = []
    all_have_one = asyncio.Barrier(3)

    async def work() -> None:
        async with queue.worker(max_records=1) as worker:
            has_waited = False
            async for record in worker:
                seen.append(record.value)
                if not has_waited:
                    has_waited = await all_have_one.wait() is not None

    for _ in range(3):
        queue.spawn(work())
    await queue.until_done()
    assert sorted(seen) == list(range(30))


async def test_accept_release_and_reject(queue: QueueStage) -> None:
    await queue.fill(4)
    async with queue.worker() as worker:
        first = await queue.take(worker, 4)
        assert [each.delivery_count for each in first] == [1] * 4
        assert pickle.loads(pickle.dumps(first[0])).delivery_count == 1
        worker.accept(first[0])
        worker.release(first[0])  # Only the first acknowledgement counts.
        worker.release(first[1])
        worker.reject(first[2])
        await worker.commit()
        (again,) = await worker.next_batch(TIMEOUT_MS)
        assert (again.value, again.delivery_count) == (1, 2)
        worker.accept(again)
    with pytest.raises(Closed):
        worker.accept(first[3])
    async with queue.worker() as worker:
        (left,) = await worker.next_batch(TIMEOUT_MS)
        assert (left.value, left.delivery_count) == (3, 2)


@pytest.mark.parametrize(("mode", "again"), [("implicit", [2]), ("explicit", [0, 1, 2])])
async def test_break_does_not_accept_the_current_record(
    queue: QueueStage, mode: str, again: list[int]
) -> None:
    await queue.fill(3)
    async with queue.worker(acknowledgement=mode) as worker:
        async for record in worker:
            if record.value == 2:
                break
    async with queue.worker() as worker:
        assert [each.value for each in await queue.take(worker, len(again))] == again


async def test_markers_and_aborted_records_are_not_delivered(queue: QueueStage) -> None:
    await queue.fill(0, {"share.isolation.level": "read_committed"})
    async with Producer(queue.bootstrap, transactional_id=queue.topic) as producer:
        for value, end in ((b"0", "commit"), (b"1", "abort"), (b"2", "commit")):
            await producer.begin_transaction()
            await producer.send(queue.topic, value)
            await getattr(producer, f"{end}_transaction")()
    seen = []

    async def work() -> None:
        async with queue.worker() as worker:
            async for record in worker:
                seen.append(record.value)  # noqa: PERF401  # The test reads `seen` meanwhile.

    queue.spawn(work())
    await eventually(lambda: len(seen) == 2)
    await queue.until_done()
    assert seen == [0, 2]


async def test_an_unreadable_record_is_raised_until_it_is_archived(queue: QueueStage) -> None:
    await queue.fill(1, {"share.delivery.count.limit": 2})
    async with Producer(queue.bootstrap) as producer:
        await producer.send_many(queue.topic, [b"no number", b"2"])
    seen, failures = [], []
    async with queue.worker() as worker:
        assert await worker.delivery_limit() == 2
        while len(seen) < 2 or len(failures) < 2:
            try:
                for record in await worker.next_batch(TIMEOUT_MS):
                    seen.append(record.value)
                    worker.accept(record)
            except DeserializationError as error:
                failures.append(error.offset)
        await queue.until_done()
    assert (seen, failures) == ([0, 2], [1, 1])


async def test_record_in_progress_can_be_accepted_after_a_reconnect(queue: QueueStage) -> None:
    await queue.fill(2)
    async with Relay(queue.broker) as relay, queue.worker(relay.bootstrap) as worker:
        done, slow = await queue.take(worker, 2)
        relay.responses_to_lose[ApiKey.SHARE_ACKNOWLEDGE] = 1
        worker.accept(done)
        with pytest.raises(ClientError):
            await worker.commit()
        reading = queue.spawn(worker.next_batch())
        await eventually(lambda: worker.metrics()["records-consumed-total"] == 3)
        worker.accept(slow)
        await worker.commit()
        await queue.until_done()
        assert not reading.done()


async def test_admin_describes_resets_and_deletes_share_group_offsets(queue: QueueStage) -> None:
    await queue.fill(5)
    partition = TopicPartition(queue.topic, 0)
    async with Admin(queue.bootstrap) as admin:
        await admin.alter_share_group_offsets(queue.topic, {partition: 3})
        assert await admin.list_share_group_offsets(queue.topic, [partition]) == {partition: (3, 2)}
        async with queue.worker(client_id="mine") as worker:
            assert [each.value for each in await queue.take(worker, 2)] == [3, 4]
            (member,) = (await admin.describe_share_group(queue.topic)).members
            assert (member.client_id, member.assignment) == ("mine", worker.assignment)
            with pytest.raises(BrokerError, match="NON_EMPTY_GROUP"):
                await admin.delete_share_group_offsets(queue.topic, [queue.topic])
        assert (await admin.describe_share_group(queue.topic)).state == "Empty"
        await admin.delete_share_group_offsets(queue.topic, [queue.topic])
        assert await admin.list_share_group_offsets(queue.topic) == {}
        with pytest.raises(BrokerError, match="GROUP_ID_NOT_FOUND"):
            await admin.describe_streams_group(queue.topic)


async def test_the_name_of_another_kind_of_group_is_refused(queue: QueueStage) -> None:
    await queue.fill(1)
    async with Admin(queue.bootstrap) as admin:
        await admin.alter_group_offsets(queue.topic, {TopicPartition(queue.topic, 0): 0})
    async with queue.worker() as worker:
        with pytest.raises(BrokerError, match="GROUP_ID_NOT_FOUND"):
            await worker.next_batch(TIMEOUT_MS)
        assert worker.failure is not None


def test_java_option_names_are_accepted() -> None:
    java = {"bootstrap.servers": "a:1", "group.id": "g", "max.poll.records": "1"}
    ShareConsumer({**java, "share.acknowledgement.mode": "explicit"}, "jobs")
    for wrong in ({"max.poll.records": "0"}, {"start": "first"}, {"group.id": ""}):
        with pytest.raises(ConfigError):
            ShareConsumer(java | wrong, "jobs")
