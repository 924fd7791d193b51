"""Neither the clock nor a crashed producer decides what a read with `until` returns."""

import asyncio

import numpy as np
import pytest
from simulation.sdk.test_sdk_reading_defaults import (
    FIRST,
    in_seconds,
    open_transaction,
    values,
    write,
)
from simulation.sdk_world import simulated

from minikafka_client import ConfigError, Consumer, Producer, Timeout

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize(
    ("ahead_s", "options", "expected"),
    [
        (0.001, {}, [b"old"]),
        (0.999, {}, [b"old"]),
        (3, {"start": "earliest"}, [b"old"]),
        (3, {"start": "latest"}, []),
        (3, {"group": "g"}, [b"old"]),
    ],
)
@simulated(1)
async def test_only_an_explicit_start_skips_existing_records(world, ahead_s, options, expected):
    await write(world, b"old")
    async with Consumer(world.bootstrap, "t", until=in_seconds(ahead_s), **options) as consumer:
        assert await values(consumer) == expected


@simulated(1)
async def test_a_later_time_needs_a_start_however_the_topics_are_chosen(world):
    await write(world, b"old")
    refusal = pytest.raises(ConfigError, match="pass start='earliest'")
    with refusal:
        Consumer(world.bootstrap, "t", until=in_seconds(1.01))
    with refusal:
        Consumer(world.bootstrap, pattern="t.*", until=in_seconds(1.01))
    async with Consumer(world.bootstrap, until=in_seconds(3)) as consumer:
        with refusal:
            await consumer.subscribe("t")
        consumer.assign({FIRST: 0})
        assert await values(consumer) == [b"old"]


@simulated(1)
async def test_seek_and_until_accept_the_integers_that_commit_accepts(world):
    await write(world, b"0", b"1", b"2", b"3")
    async with Consumer(world.bootstrap, group="g", until={FIRST: np.uint8(3)}) as consumer:
        consumer.assign([FIRST])
        consumer.seek(FIRST, np.int64(1))
        assert await values(consumer) == [b"1", b"2"]
        await consumer.commit({FIRST: np.int64(3)})
        with pytest.raises(ConfigError):
            consumer.seek(FIRST, np.int64(-1))
    with pytest.raises(ConfigError):
        Consumer(world.bootstrap, until={FIRST: np.int64(-1)})


@simulated(1)
async def test_a_read_to_the_end_outlasts_a_crashed_transaction(world):
    async def crash():
        producer = Producer(world.bootstrap, transactional_id="crashing")
        await producer.start()
        await producer.begin_transaction()
        await producer.send("t", b"unfinished")
        has_written.set()
        await asyncio.Event().wait()

    has_written, loop = asyncio.Event(), asyncio.get_running_loop()
    await write(world, b"committed")
    async with Producer(world.bootstrap, transactional_id="other") as other:
        # The broker looks for expired transactions every ten seconds, counted from this one.
        await other.begin_transaction()
        await other.send("elsewhere", b"")
        await asyncio.sleep(2)
        (machine := loop.machine("service")).start(crash)
        await has_written.wait()
        machine.crash(power=False)
        began = loop.time()
        async with Consumer(world.bootstrap, "t", until="end") as consumer:
            assert await values(consumer) == [b"committed"]
        assert loop.time() - began > 62


@pytest.mark.parametrize(("options", "limit_s"), [({}, 75), ({"api_timeout_ms": 60_000}, 60)])
@simulated(3)
async def test_a_read_gives_up_after_75_seconds_or_its_own_limit(world, options, limit_s):
    now = asyncio.get_running_loop().time
    async with (
        open_transaction(world),
        Consumer(world.bootstrap, "t", until="end", **options) as consumer,
    ):
        began = now()
        with pytest.raises(Timeout, match=f"for {limit_s} s"):
            await values(consumer)
        assert limit_s <= now() - began < limit_s + 5
