"""A producer finishes a healthy upload when it closes, and a checked flush reports every loss."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager, nullcontext, suppress

import pytest
from simulation.sdk_world import simulated

from minikafka.sim.process import PROCESS
from minikafka_client import (
    Admin,
    BrokerError,
    ClientError,
    Closed,
    ConfigError,
    DeliveryTimeout,
    Producer,
    RecordsLost,
    Timeout,
)
from minikafka_client.serialization.interfaces import Serializer

COUNT, VALUE = 20, bytes(10_000)
EXTENDED = "still delivering"


def now():
    return asyncio.get_running_loop().time()


class Slow(Serializer):
    """Waits `bind_s` for its schema, and then blocks the event loop for a second per record."""

    def __init__(self, bind_s=0.1):
        self.bind_s = bind_s

    async def bind(self, context):
        await asyncio.sleep(self.bind_s)
        return self.serialize

    def serialize(self, value):
        PROCESS.get().stall(1)
        return value


async def uploading(world, method="post", **options):
    """Return a producer whose link needs one second for each of its queued records."""
    await world.create([1])
    producer = Producer(world.bootstrap, batch_bytes=1, max_in_flight=1, **options)
    await producer.start()
    world.network.link("app", "b1").bandwidth = len(VALUE)
    for _ in range(COUNT):
        getattr(producer, method)("t", VALUE)
    return producer


@asynccontextmanager
async def losing(producer):
    """Open a producer, and expect its close to raise for lost records."""
    await producer.start()
    yield producer
    with pytest.raises(RecordsLost):
        await producer.close()


async def leave_block(producer, error):
    async with producer:
        raise error


async def close_in_another_task(producer, error):
    try:
        raise error
    finally:
        await asyncio.shield(producer.close())


async def fail_in_exit_stack(producer, error):
    def fail():
        raise error

    async with AsyncExitStack() as stack:
        stack.push_async_exit(producer)
        stack.callback(fail)


@simulated(1)
async def test_every_closer_waits_for_the_upload_while_new_records_are_refused(world, caplog):
    producer = await uploading(world)
    first = asyncio.create_task(producer.close())
    await asyncio.sleep(1)
    with pytest.raises(Closed):
        producer.post("t", b"late")
    await producer.close(timeout_ms=0)
    await producer.close()
    assert producer.metrics()["record-send-total"] == COUNT
    await first
    assert await world.stored() == [VALUE] * COUNT
    assert caplog.text.count(EXTENDED) == 1


@pytest.mark.parametrize("end", [leave_block, fail_in_exit_stack])
@pytest.mark.parametrize(
    ("error", "wait_s"), [(SystemExit(0), COUNT), (SystemExit(""), 5), (KeyError(), 5)]
)
@simulated(1)
async def test_only_a_successful_exit_waits(world, end, error, wait_s):
    producer, began = await uploading(world), now()
    with suppress(type(error)):
        await end(producer, error)
    assert now() - began == pytest.approx(wait_s, rel=0.1)


@pytest.mark.parametrize("method", ["post", "send"])
@simulated(1)
async def test_a_close_in_a_finally_clause_finishes_the_upload(world, method):
    with pytest.raises(KeyError):
        await close_in_another_task(await uploading(world, method), KeyError())
    assert await world.stored() == [VALUE] * COUNT


@pytest.mark.parametrize(
    ("options", "timeout_ms"),
    [
        ({"on_failure": lambda *_: None}, None),
        ({"close_timeout_ms": 5000}, None),
        ({}, 5000),
    ],
)
@simulated(1)
async def test_the_limit_is_fixed_for_a_program_that_may_rely_on_it(world, options, timeout_ms):
    producer, began = await uploading(world, **options), now()
    with nullcontext() if "on_failure" in options else pytest.raises(RecordsLost):
        await producer.close(timeout_ms)
    assert now() - began == pytest.approx(5, abs=0.1)


@simulated(1)
async def test_the_limit_counts_from_the_last_acknowledgement(world):
    producer, began = await uploading(world), now()
    asyncio.get_running_loop().call_later(7.7, world.network.cut, "app", "b1")
    with pytest.raises(RecordsLost):
        await producer.close()
    assert now() - began == pytest.approx(12, abs=0.5)


@pytest.mark.parametrize("method", ["post", "send"])
@simulated(1)
async def test_serializing_the_queue_does_not_use_up_the_limit(world, method):
    await world.create([1])
    async with Producer(world.bootstrap, value_serializer=Slow()) as producer:
        for _ in range(COUNT):
            getattr(producer, method)("t", VALUE)
    assert await world.stored() == [VALUE] * COUNT


@pytest.mark.parametrize("flushes", [False, True])
@simulated(1)
async def test_a_fixed_limit_includes_serializing_unless_you_flush(world, flushes):
    await world.create([1])
    options = {"value_serializer": Slow(), "on_failure": lambda *_: None}
    async with Producer(world.bootstrap, **options) as producer:
        for _ in range(COUNT):
            producer.post("t", VALUE)
        if flushes:
            await producer.flush()
    assert await world.stored() == [VALUE] * COUNT * flushes


@pytest.mark.parametrize(("bind_s", "wait_s"), [(60, 5), (3, 3 + 1 + 5)])
@simulated(1)
async def test_the_limit_restarts_after_serializing_but_not_for_a_registry(world, bind_s, wait_s):
    await world.create([1])
    async with losing(Producer(world.bootstrap, value_serializer=Slow(bind_s))) as producer:
        producer.post("t", VALUE)
        world.network.link("app", "b1").bandwidth = 500
        began = now()
    assert now() - began == pytest.approx(wait_s, abs=0.5)


@simulated(1)
async def test_late_metadata_is_not_progress(world):
    await world.create([1])
    async with losing(Producer(world.bootstrap)) as producer:
        world.network.link("app", "b1").bandwidth = 30
        producer.post("t", VALUE)
        began = now()
    assert "t" in producer._pipeline.accumulator.topics, "the metadata must arrive in time"
    assert now() - began == pytest.approx(5, abs=0.1)


@simulated(1)
async def test_expiring_records_are_not_progress(world, caplog):
    await world.create([1])
    async with losing(Producer(world.bootstrap, delivery_timeout_ms=20_000)) as producer:
        world.network.cut("app", "b1")
        for _ in range(20):
            producer.post("t", b"")
            await asyncio.sleep(1)
        began = now()
    assert now() - began == pytest.approx(5, abs=0.1)
    assert EXTENDED not in caplog.text


@simulated(1)
async def test_without_acknowledgements_the_brokers_reads_are_progress(world):
    await world.create([1])
    world.network.link("app", "b1").bandwidth = 400_000
    async with Producer(world.bootstrap, acks=0) as producer:
        for _ in range(8):
            producer.post("t", bytes(550_000))
    assert len(await world.stored()) == 8


@pytest.mark.parametrize("crashes", [False, True])
@simulated(1)
async def test_a_quotas_pause_counts_until_it_or_its_connection_ends(world, crashes):
    await world.create([1])
    async with Admin(world.bootstrap) as admin:
        await admin.alter_client_quotas({"client-id": "slow"}, {"producer_byte_rate": 300})
    await asyncio.sleep(1)
    producer = Producer(world.bootstrap, client_id="slow")
    async with losing(producer) if crashes else producer:
        await producer.send("t", VALUE)
        producer.post("t", b"paused")
        began = now()
        if crashes:
            asyncio.get_running_loop().call_later(7, world.nodes[0].crash, False)
    if crashes:
        assert now() - began == pytest.approx(12, abs=0.5)
    else:
        assert now() - began > 15
        assert await world.stored() == [VALUE, b"paused"]


@simulated(1)
async def test_a_check_raises_for_every_failure_until_a_restart(world):
    await world.create([1])
    async with Producer(
        world.bootstrap, max_request_bytes=1000, on_failure=lambda *_: None
    ) as producer:
        producer.post("t", b"fine")
        await producer.flush(check=True)
        with pytest.raises(BrokerError) as first:
            await producer.send("t", VALUE)
        producer.post("t", VALUE)
        with pytest.raises(ClientError, match=r"^2 record.*replace the producer") as once:
            await producer.flush(check=True)
        await producer.flush()
        world.network.cut("app", "b1")
        producer.post("t", b"waits")
        with pytest.raises(ClientError, match=r"^2 record") as again:
            await producer.flush(100, check=True)
        world.network.heal("app", "b1")
    assert once.value is not again.value
    for error in once.value, again.value:
        assert (error.retriable, error.__cause__) == (False, first.value)
    async with producer:
        await producer.flush(check=True)


@simulated(1)
async def test_a_check_counts_the_records_that_send_many_could_not_queue(world):
    async with losing(Producer(world.bootstrap, allow_auto_create_topics=False)) as producer:
        producer.post("missing", b"")
        with pytest.raises(Timeout):
            await producer.flush(100, check=True)
        with pytest.raises(DeliveryTimeout):
            await producer.send_many("missing", [b""] * 3, timeout_ms=100)
        with pytest.raises(ClientError, match=r"^3 record"):
            await producer.flush(100, check=True)


@simulated(1)
async def test_a_transactional_producer_refuses_the_check(world):
    await world.create([1])
    async with Producer(world.bootstrap, transactional_id="x") as producer, producer.transaction():
        producer.post("t", b"kept")
        with pytest.raises(ConfigError, match="commit"):
            await producer.flush(check=True)
    assert await world.stored() == [b"kept"]


@simulated(1)
async def test_a_failure_closes_a_subclass_whose_close_takes_no_limit(world):
    class Subclass(Producer):
        async def close(self):
            await super().close()

    await world.create([1])
    await (producer := Subclass(world.bootstrap)).start()
    producer.post("t", b"last")
    with pytest.raises(KeyError):
        await fail_in_exit_stack(producer, KeyError())
    assert await world.stored() == [b"last"]
