"""Tests how `ShareService` accepts, releases and dead-letters records."""

import asyncio
from collections.abc import AsyncIterator

import pytest
from harness.brokers.broker import RunningBroker
from harness.sdk.queue_stage import QueueStage, queue_staged
from harness.sdk.sdk_topics import committed_records, new_topic
from harness.waiting import eventually

from minikafka_client import Admin, BrokerError, NewTopic, Producer, Retry, ShareRecord

FAST_RETRY = Retry(attempts=None, backoff_ms=1, backoff_max_ms=5, give_up_on=(KeyError,))


@pytest.fixture
async def queue(shared_broker: RunningBroker) -> AsyncIterator[QueueStage]:
    async with queue_staged(shared_broker) as stage:
        yield stage


async def dead_letters(queue: QueueStage, topic: str) -> dict[bytes, tuple[bytes, bytes]]:
    found = {}
    for record in await committed_records(queue.broker, topic):
        facts = dict(record.headers)
        assert record.value not in found
        found[record.value] = (facts["dead-letter.attempts"], facts["dead-letter.error.class"])
    return found


async def test_failed_record_is_redelivered_and_finally_dead_lettered(queue: QueueStage) -> None:
    await queue.fill(4, {"share.delivery.count.limit": 4})
    async with Producer(queue.bootstrap) as producer:
        await producer.send(queue.topic, b"no number")
    dead, calls = await new_topic(queue.broker), []

    def handle(job: ShareRecord[bytes, int]) -> None:
        calls.append((job.value, job.delivery_count))
        if job.value == 1 or (job.value, job.delivery_count) == (2, 1):
            raise OSError("not now")
        if job.value == 3:
            raise KeyError("never")

    service = queue.serve(handle, retry=FAST_RETRY, dead_letter_topic=dead)
    await queue.until_done()
    assert sorted(calls) == [(0, 1), (1, 1), (1, 2), (1, 3), (2, 1), (2, 2), (3, 1)]
    assert await dead_letters(queue, dead) == {
        b"1": (b"3", b"OSError"),
        b"3": (b"1", b"KeyError"),
        b"no number": (b"0", b"ValueError"),
    }
    assert service.health().healthy


async def test_without_a_dead_letter_topic_the_record_is_logged_and_rejected(
    queue: QueueStage, caplog: pytest.LogCaptureFixture
) -> None:
    await queue.fill(2)
    calls = []

    def handle(job: ShareRecord[bytes, int]) -> None:
        calls.append(job.value)
        assert job.value

    service = queue.serve(handle, retry=Retry(attempts=2, backoff_ms=1))
    await queue.until_done()
    assert sorted(calls) == [0, 0, 1]
    assert f"rejected: {queue.topic}-0 at offset 0: attempt 2" in caplog.text
    assert service.health().state == "running"


async def test_record_is_redelivered_if_its_task_is_cancelled_in_backoff(
    queue: QueueStage,
) -> None:
    await queue.fill(1)
    counts = []

    async def handle(job: ShareRecord[bytes, int]) -> None:
        counts.append(job.delivery_count)
        if job.delivery_count == 1 and (task := asyncio.current_task()):
            asyncio.get_running_loop().call_soon(task.cancel)
            raise OSError("not now")

    queue.serve(handle, retry=Retry(backoff_ms=600_000, backoff_max_ms=600_000))
    await queue.until_done()
    assert counts == [1, 2]


async def test_stop_drains_and_releases_an_unfinished_record(queue: QueueStage) -> None:
    await queue.fill(2)
    dead, entered, stopping = await new_topic(queue.broker), [], asyncio.Event()

    async def handle(job: ShareRecord[bytes, int]) -> None:
        entered.append(job.value)
        await (stopping if job.value == 0 else asyncio.Event()).wait()

    service = queue.serve(handle, dead_letter_topic=dead, drain_timeout_ms=300)
    await eventually(lambda: len(entered) == 2)
    service.stop()
    stopping.set()
    await queue.tasks[0]
    assert await dead_letters(queue, dead) == {}
    async with queue.worker() as worker:
        (left,) = await worker.next_batch(30_000)
        assert (left.value, left.delivery_count) == (1, 2)
        worker.accept(left)
    await queue.until_done()


async def test_last_delivery_goes_to_the_dead_letter_topic_without_a_call(
    queue: QueueStage,
) -> None:
    await queue.fill(1, {"share.delivery.count.limit": 2})
    async with queue.worker() as crashing:
        await queue.take(crashing, 1)
    dead, calls = await new_topic(queue.broker), []
    queue.serve(calls.append, dead_letter_topic=dead)
    await queue.until_done()
    assert (calls, await dead_letters(queue, dead)) == ([], {b"0": (b"1", b"UnfinishedDeliveries")})


@pytest.mark.slow
async def test_acknowledgement_from_a_deleted_topic_does_not_apply_to_its_successor(
    queue: QueueStage,
) -> None:
    await queue.fill(1)
    async with queue.worker() as worker, Admin(queue.bootstrap) as admin:
        (old,) = await queue.take(worker, 1)
        await admin.delete_topic(queue.topic)
        await admin.create_topic(NewTopic(queue.topic, 1, 1))
        async with Producer(queue.bootstrap) as producer:
            await producer.send(queue.topic, b"7")
        (new,) = await queue.take(worker, 1)
        assert new[:3] == old[:3]
        worker.accept(old)
        with pytest.raises(BrokerError, match="INVALID_RECORD_STATE"):
            await worker.commit()
        worker.release(new)
        (again,) = await queue.take(worker, 1)
        assert (again.value, again.delivery_count) == (7, 2)


@pytest.mark.slow
async def test_window_that_one_long_job_blocks_is_reported(queue: QueueStage) -> None:
    await queue.fill(0, {"share.partition.max.record.locks": 100})
    async with Producer(queue.bootstrap) as producer:
        for _ in range(15):
            await producer.send_many(queue.topic, [b"1"] * 10)
    finish = asyncio.Event()
    service = queue.serve(lambda job: finish.wait() if job.offset == 3 else None)
    await eventually(lambda: "record at offset 3" in (service.health().problem or ""))
    assert not service.health().healthy
    finish.set()
    await queue.until_done()
