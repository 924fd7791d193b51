"""An accepted record is delivered, or its failure reaches the program, and only once."""

import asyncio
import gc
from contextlib import nullcontext, suppress

import pytest
from simulation.sdk_world import simulated

from minikafka_client import (
    Admin,
    BrokerError,
    ClientError,
    NewTopic,
    Producer,
    RecordsLost,
    Timeout,
    W3CTracer,
)
from minikafka_client.producer.delivery import ProduceResult

pytestmark = pytest.mark.usefixtures("quiet")

TOO_LARGE = bytes(3000)


async def started(world, *, is_warm=True, **options):
    """Return a producer whose topic refuses `TOO_LARGE`. A warm one has the topic's metadata."""
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", configs={"max.message.bytes": "1000"}))
    await (producer := Producer(world.bootstrap, **options)).start()
    if is_warm:
        await producer.partitions("t")
    return producer


@pytest.mark.parametrize("is_warm", [False, True])
@pytest.mark.parametrize("options", [{}, {"max_request_bytes": 2000}, {"tracer": W3CTracer()}])
@simulated(1)
async def test_each_kind_of_record_is_counted_once_however_it_moves(world, options, is_warm):
    """The records wait for metadata, and the producer rejects them or splits their batch."""
    producer = await started(world, is_warm=is_warm, **options)
    for value in b"small", TOO_LARGE:
        producer.post("t", value)
        producer.send("t", value)
        *unexamined, examined = (producer.send("t", value) for _ in range(4))
    awaited = asyncio.gather(producer.send("t", TOO_LARGE), return_exceptions=True)
    with pytest.raises(RecordsLost, match=r"^2 record") as raised:
        await producer.flush()
    assert isinstance(raised.value.__cause__, BrokerError)
    assert not raised.value.retriable
    await producer.flush()
    assert examined.failure is examined.failure is not None
    await awaited
    with pytest.raises(BrokerError):
        await producer.send_many("t", [TOO_LARGE] * 3)
    with pytest.raises(RecordsLost, match=rf"^{len(unexamined)} record"):
        await producer.close()
    await producer.close()
    assert await world.stored() == [b"small"] * 6


@simulated(3)
async def test_a_failover_loses_nothing_but_an_outage_raises(world):
    await world.create([1, 2, 3])
    async with Producer(world.bootstrap, delivery_timeout_ms=30_000) as producer:
        await producer.send("t", b"first")
        world.nodes[0].crash(power=False)
        producer.post("t", b"second")
        await producer.flush()
        for name in "b2", "b3":
            world.network.cut("app", name)
        producer.post("t", b"lost")
        with pytest.raises(RecordsLost, match="not acknowledged in time"):
            await producer.flush()
        for name in "b2", "b3":
            world.network.heal("app", name)
        producer.post("t", b"third")
    # A record that has timed out may still be written.
    stored = [each for each in await world.stored() if each != b"lost"]
    assert stored == [b"first", b"second", b"third"]


@pytest.mark.parametrize("ending", ["flush", "close"])
@pytest.mark.parametrize("run", [lambda call: call, asyncio.ensure_future])
@simulated(1)
async def test_a_task_receives_its_error_after_another_has_taken_it(world, run, ending):
    async def handle(value):
        producer.post("t", value)
        await producer.flush()

    async with await started(world) as producer:
        producer.post("t", TOO_LARGE)
        with pytest.raises(RecordsLost):
            await asyncio.create_task(handle(b"meanwhile"))
        await asyncio.create_task(handle(b"later"))
        producer.post("t", b"more")
        with pytest.raises(RecordsLost):
            await run(getattr(producer, ending)())


@simulated(1)
async def test_a_flush_that_times_out_leaves_the_loss_to_the_next_one(world):
    async def flush():
        with pytest.raises(RecordsLost):
            await producer.flush()

    async with await started(world) as producer:
        producer.post("t", TOO_LARGE)
        await asyncio.create_task(flush())
        producer.post("t", b"small")
        with pytest.raises(Timeout):
            await producer.flush(0)
        await flush()


@simulated(1)
async def test_many_handles_can_be_examined_after_a_flush_and_none_is_kept(world):
    def count_results():
        gc.collect()
        return sum(type(each) is ProduceResult for each in gc.get_objects())

    producer = await started(world, max_request_bytes=2000)
    handles = [producer.send("t", TOO_LARGE) for _ in range(1500)]
    await producer.flush()
    assert all(each.failure for each in handles[1:])
    before = count_results()
    for _ in range(100):
        producer.send("t", TOO_LARGE)
    assert count_results() <= before
    with pytest.raises(RecordsLost, match=r"^101 record"):
        await producer.close()


async def hang(*_):
    await asyncio.Event().wait()


@pytest.mark.parametrize(
    ("hook", "raised_by"), [(lambda *_: None, None), (lambda *_: 1 / 0, "flush"), (hang, "close")]
)
@simulated(1)
async def test_only_a_hook_that_returns_has_dealt_with_a_failure(world, hook, raised_by):
    producer, raised = await started(world, on_failure=hook), []
    producer.post("t", TOO_LARGE)
    for name in "flush", "close":
        try:
            await getattr(producer, name)()
        except RecordsLost:
            raised.append(name)
    assert raised == ([raised_by] if raised_by else [])


async def in_block(producer, error):
    async with producer:
        raise error


async def in_finally(producer, error):
    try:
        raise error
    finally:
        await producer.close()


async def shielded(producer, error):
    try:
        raise error
    finally:
        await asyncio.shield(producer.close())


@pytest.mark.parametrize(
    ("end", "error", "is_kept"),
    [
        (in_block, KeyError, True),
        (in_block, SystemExit, False),
        (in_finally, KeyError, False),
        (in_finally, SystemExit, False),
        (in_finally, lambda: SystemExit(3), True),
        (in_finally, KeyboardInterrupt, True),
        (in_finally, asyncio.CancelledError, True),
        (shielded, asyncio.CancelledError, True),
    ],
)
@simulated(1)
async def test_closing_adds_a_note_to_an_exception_that_must_win(world, end, error, is_kept):
    producer, error = await started(world), error()
    producer.post("t", TOO_LARGE)
    with pytest.raises(type(error) if is_kept else RecordsLost):
        await end(producer, error)
    assert ("MESSAGE_TOO_LARGE" in str(getattr(error, "__notes__", ""))) == is_kept


@simulated(1)
async def test_a_handle_from_before_a_restart_does_not_hide_a_later_loss(world):
    producer = await started(world)
    old = producer.send("t", TOO_LARGE)
    with suppress(RecordsLost):
        await producer.close()
    await producer.start()
    producer.send("t", TOO_LARGE)
    assert old.failure is not None
    with pytest.raises(RecordsLost, match=r"^1 record"):
        await producer.close()


@simulated(1)
async def test_a_record_that_is_posted_through_a_subclasss_send_fails_the_flush(world):
    class Padding(Producer):
        def send(self, topic, value, **options):
            return super().send(topic, value + TOO_LARGE, **options)

    await (await started(world)).close()
    async with Padding(world.bootstrap) as producer:
        producer.post("t", b"small")
        with pytest.raises(RecordsLost, match=r"^1 record"):
            await producer.flush()


@pytest.mark.parametrize("fails_again", [False, True])
@simulated(1)
async def test_a_producer_can_be_replaced_after_its_check_has_failed(world, fails_again):
    producer = await started(world)
    checked = producer.send("t", TOO_LARGE)
    with pytest.raises(ClientError, match="until you replace the producer"):
        await producer.flush(check=True)
    if fails_again:
        producer.send("t", TOO_LARGE)
        assert checked.failure is not None  # Examining it must not hide the second failure.
    with pytest.raises(RecordsLost, match=r"^1 record") if fails_again else nullcontext():
        await producer.close()
