"""Tasks that share a producer receive their own losses, and do not pay for each other's records."""

import asyncio
import gc
import weakref
from contextlib import suppress

import pytest
from harness.promises import shows
from opentelemetry.sdk.trace import TracerProvider
from simulation.sdk.test_sdk_lost_records import TOO_LARGE, started
from simulation.sdk_world import simulated

from minikafka_client import (
    Admin,
    BufferFull,
    Consumer,
    NewTopic,
    Producer,
    RecordsLost,
    Service,
    Timeout,
)
from minikafka_client.observability.opentelemetry import OpenTelemetryTracer

pytestmark = pytest.mark.usefixtures("quiet")

each_method = pytest.mark.parametrize("method", ["post", "send"])


async def lost_count(call):
    try:
        await call
    except RecordsLost as lost:
        return int(str(lost).split()[0])
    return 0


async def write(producer, value, method="post"):
    getattr(producer, method)("t", value)


async def handle(producer, value, method="post"):
    await write(producer, value, method)
    return await lost_count(producer.flush())


@each_method
@pytest.mark.parametrize("is_warm", [False, True])
@pytest.mark.parametrize("hook", [None, lambda *_: 1 / 0])
@simulated(1)
async def test_a_loss_fails_only_its_poster_if_that_is_flushing(world, hook, is_warm, method):
    async with await started(world, is_warm=is_warm, on_failure=hook) as producer:
        values = [b"a", TOO_LARGE, b"b", TOO_LARGE, b"c"]
        counts = await asyncio.gather(*(handle(producer, each, method) for each in values))
        assert counts == [0, 1, 0, 1, 0]


@each_method
@simulated(1)
async def test_each_poster_receives_the_error_of_its_own_record(world, method):
    """The producer refuses the second record while it moves into a batch."""

    async def error_of(value, partition):
        getattr(producer, method)("t", value, partition=partition)
        with pytest.raises(RecordsLost) as raised:
            await producer.flush()
        return type(raised.value.__cause__).__name__

    async with await started(world, is_warm=False) as producer:
        errors = await asyncio.gather(error_of(TOO_LARGE, 0), error_of(b"", 99))
        assert errors == ["BrokerError", "ConfigError"]


@simulated(1)
async def test_a_refused_output_makes_no_dead_letter_of_another_record(world):
    async def forward(record):
        producer.post("t", TOO_LARGE if record.value == b"3" else record.value)
        await producer.flush()

    values = [b"%d" % number for number in range(10)]
    async with await started(world) as producer:
        await producer.send_many("in", values)
        await producer.partitions("dead")
        options = {"group": "g", "order": "none", "dead_letter_topic": "dead"}
        service = Service(forward, world.bootstrap, "in", **options)
        asyncio.get_running_loop().call_later(120, service.stop)
        await service.run()
    assert sorted(await world.stored()) == [each for each in values if each != b"3"]
    async with Consumer(world.bootstrap, "dead", start="earliest", until="end") as consumer:
        assert [each.value async for each in consumer] == [b"3"]


@each_method
@simulated(1)
async def test_a_flush_raises_for_a_sibling_that_does_not_flush(world, method):
    async with await started(world) as producer:
        await asyncio.create_task(write(producer, TOO_LARGE, method))
        assert await asyncio.create_task(handle(producer, b"a")) == 1
        assert await asyncio.create_task(handle(producer, b"b")) == 0


@pytest.mark.parametrize("ending", ["flush", "close"])
@simulated(1)
async def test_a_discarded_handle_is_owed_to_its_sender_after_another_flush(world, ending):
    async with await started(world) as producer:
        producer.send("t", TOO_LARGE)
        assert await asyncio.create_task(handle(producer, b"a")) == 1
        assert await lost_count(getattr(producer, ending)()) == 1


@each_method
@pytest.mark.parametrize(
    ("has_flushed", "ending", "count"),
    [(True, "flush", 1), (False, "flush", 0), (True, "close", 0)],
)
@simulated(1)
async def test_a_parents_later_flush_covers_its_children(world, has_flushed, ending, count, method):
    async def child():
        await asyncio.create_task(write(producer, TOO_LARGE, method))

    async def parent():
        if has_flushed:
            await producer.flush()
        await asyncio.create_task(child())
        assert await asyncio.create_task(handle(producer, b"takes the error")) == 1
        return await lost_count(getattr(producer, ending)())

    async with await started(world) as producer:
        assert await asyncio.create_task(parent()) == count


@shows("A task's flush succeeds although", "Post and flush in the same task.")
@pytest.mark.parametrize("follows_remedy", [False, True])
@simulated(1)
async def test_a_first_flush_can_miss_the_loss_of_another_task(world, follows_remedy):
    async with await started(world) as producer:
        posting = write(producer, TOO_LARGE)
        await (posting if follows_remedy else asyncio.create_task(posting))
        assert await asyncio.create_task(handle(producer, b"takes the error")) == 1
        assert await lost_count(producer.flush()) == follows_remedy


@simulated(1)
async def test_a_loss_is_shared_after_its_posters_flush_has_given_up(world):
    async def impatient():
        producer.post("t", TOO_LARGE)
        with pytest.raises(Timeout):
            await producer.flush(0)

    async with await started(world) as producer:
        await asyncio.create_task(impatient())
        assert await lost_count(producer.flush()) == 1


@simulated(1)
async def test_an_abandoned_flush_does_not_take_the_error_of_its_retry(world):
    async with await started(world) as producer:
        producer.post("t", TOO_LARGE)
        abandoned = asyncio.create_task(lost_count(producer.flush()))
        assert await asyncio.gather(abandoned, lost_count(producer.flush())) == [1, 1]
        await producer.flush()


@pytest.mark.parametrize("step", ["post", "timeout"])
@simulated(1)
async def test_an_abandoned_flush_does_not_take_the_error_of_a_poster_that_has_gone_on(world, step):
    async with await started(world) as producer:
        producer.post("t", TOO_LARGE)
        abandoned = asyncio.create_task(lost_count(producer.flush()))
        await asyncio.sleep(0)
        if step == "post":
            producer.post("t", b"a")
        else:
            with pytest.raises(Timeout):
                await producer.flush(0)
        await abandoned
        assert await lost_count(producer.flush()) == 1
        await producer.flush()


@each_method
@simulated(1)
async def test_an_abandoned_flush_does_not_take_the_error_of_a_later_record(world, method):
    async with await started(world, allow_auto_create_topics=False) as producer:
        producer.post("late", b"a")
        abandoned = asyncio.create_task(lost_count(producer.flush()))
        await asyncio.sleep(0)
        await write(producer, TOO_LARGE, method)
        async with Admin(world.bootstrap) as admin:
            await admin.create_topic(NewTopic("late"))
        await abandoned
        assert await lost_count(producer.flush()) == 1
        await producer.flush()


@simulated(1)
async def test_an_abandoned_flush_does_not_take_the_error_of_a_retry_that_times_out(world):
    async with await started(world, allow_auto_create_topics=False) as producer:
        producer.post("t", TOO_LARGE)
        abandoned = asyncio.create_task(lost_count(producer.flush()))
        await asyncio.sleep(0)
        slow = producer.send("late", b"a")
        with pytest.raises(Timeout):
            await producer.flush(5000)
        assert abandoned.done()
        async with Admin(world.bootstrap) as admin:
            await admin.create_topic(NewTopic("late"))
        await slow
        assert await lost_count(producer.flush()) == 1


@pytest.mark.parametrize("ending", ["flush", "close"])
@simulated(1)
async def test_a_shielded_flush_does_not_keep_the_error_of_a_cancelled_poster(world, ending):
    async def request():
        producer.post("t", TOO_LARGE)
        await asyncio.shield(lost_count(producer.flush()))

    async with await started(world, is_warm=False) as producer:
        cancelled = asyncio.create_task(request())
        for _ in "request", "flush":  # Each of these tasks needs a turn to begin.
            await asyncio.sleep(0)
        cancelled.cancel()
        assert await lost_count(getattr(producer, ending)()) == 1


@simulated(1)
async def test_a_loss_that_was_left_to_a_flush_is_raised_after_its_cancellation(world):
    async def request():
        producer.post("t", TOO_LARGE)
        await asyncio.sleep(0)  # The other flush does not wait for the second record.
        producer.post("missing", b"a")
        await producer.flush()

    producer = await started(world, allow_auto_create_topics=False)
    cancelled = asyncio.create_task(request())
    assert await asyncio.create_task(handle(producer, b"a")) == 0
    cancelled.cancel()
    assert await lost_count(producer.close(0)) == 2


@simulated(1)
async def test_a_producer_that_is_never_flushed_keeps_at_most_1000_posters(world):
    producer, tasks = await started(world, max_request_bytes=2000), weakref.WeakSet()
    for _ in range(1500):
        tasks.add(task := asyncio.create_task(write(producer, TOO_LARGE)))
        await task
    await asyncio.sleep(5)
    del task
    gc.collect()
    assert len(tasks) < 1100  # The simulation keeps a few tasks too.
    assert await lost_count(producer.close()) == 1500


@each_method
@simulated(1)
async def test_a_pending_record_does_not_keep_its_task_but_still_knows_the_parent(world, method):
    async with await started(world, linger_ms=60_000, batch_bytes=1_000_000) as producer:
        await producer.flush()
        tasks = weakref.WeakSet()
        for _ in range(200):
            tasks.add(task := asyncio.create_task(write(producer, TOO_LARGE, method)))
            await task
        del task
        await asyncio.sleep(1)
        gc.collect()
        assert len(tasks) < 100  # The simulation keeps a few tasks too.
        assert await asyncio.create_task(handle(producer, b"takes the error")) == 200
        assert await lost_count(producer.flush()) == 200


@simulated(1)
async def test_a_handle_that_is_dropped_after_its_failure_fails_only_the_close(world):
    producer = await started(world)
    for value in TOO_LARGE, b"shortened":
        handles = [producer.send("t", value) for _ in range(3)]
        await producer.flush()
        assert any(each.failure for each in handles) == (value is TOO_LARGE)
    assert await lost_count(producer.close()) == 2


@simulated(1)
async def test_a_span_does_not_count_as_holding_its_handle(world):
    tracer = OpenTelemetryTracer(TracerProvider(shutdown_on_exit=False))
    async with await started(world, tracer=tracer) as producer:
        held = producer.send("t", TOO_LARGE)
        assert await handle(producer, TOO_LARGE, "send") == 1
        assert held.failure is not None


@simulated(1)
async def test_on_failure_makes_a_discarded_handle_best_effort(world):
    counts = []
    async with await started(world, on_failure=lambda *call: counts.append(call[2])) as producer:
        assert await handle(producer, TOO_LARGE, "send") == 0
    assert counts == [1]


# --- one large record


def fill(producer, size_bytes):
    """Post records until the buffer is full, without yielding, and return their total size."""
    total_bytes = 0
    with suppress(BufferFull):
        while total_bytes < 2_000_000:
            producer.post("t", bytes(size_bytes))
            total_bytes += size_bytes
    return total_bytes


@pytest.mark.parametrize("is_warm", [False, True])
@pytest.mark.parametrize(("size_bytes", "count"), [(10_000, 9), (90_000, 1), (150_000, 0)])
@simulated(1)
async def test_one_large_record_leaves_the_buffer_to_the_others(world, is_warm, size_bytes, count):
    await world.create([1])
    async with Producer(world.bootstrap, buffer_bytes=100_000, batch_bytes=1000) as producer:
        if is_warm:
            await producer.partitions("t")
        producer.post("t", bytes(150_000))
        assert fill(producer, size_bytes) == count * size_bytes
        await producer.flush()
        assert fill(producer, 10_000) == 100_000  # The large record no longer makes room.


@pytest.mark.parametrize("way", ["moves", "outlives a larger one", "joins a batch"])
@simulated(1)
async def test_a_large_record_counts_as_such_until_its_outcome(world, way):
    await world.create([1])
    options = {"buffer_bytes": 100_000, "batch_bytes": 70_000, "linger_ms": 10_000}
    async with Producer(world.bootstrap, **options) as producer:
        if way != "moves":
            await producer.partitions("t")
        if way == "outlives a larger one":
            larger = producer.send("other", bytes(150_000))
        producer.post("t", b"opens the batch")
        producer.post("t", bytes(60_000))
        await (larger if way == "outlives a larger one" else producer.partitions("t"))
        assert fill(producer, 40_000) == 80_000


@simulated(1)
async def test_a_large_record_still_counts_as_such_after_its_batch_is_split(world):
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", 1, configs={"max.message.bytes": "65000"}))
    options = {"buffer_bytes": 100_000, "batch_bytes": 70_000, "max_in_flight": 1}
    async with Producer(world.bootstrap, **options) as producer:
        small, large = (producer.send("t", bytes(size)) for size in (8000, 60_000))
        await small
        assert not large.done
        assert fill(producer, 40_000) == 80_000


# --- hooks at close


@pytest.mark.parametrize(
    ("limit_ms", "hook_s", "is_saved"),
    [(5000, 1.9, True), (5000, 2.1, False), (500, 0.4, True), (500, 0.6, False), (0, 0.1, False)],
)
@simulated(1)
async def test_a_hook_gets_the_limit_again_when_closing_gives_up(world, limit_ms, hook_s, is_saved):
    async def save(*_):
        await asyncio.sleep(hook_s)

    producer = await started(world, on_failure=save, allow_auto_create_topics=False)
    producer.post("missing", b"paid")
    assert await lost_count(producer.close(limit_ms)) == (not is_saved)
