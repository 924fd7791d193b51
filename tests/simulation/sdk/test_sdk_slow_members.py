"""A member that is slow, or that merely joins, does not harm the other members of its group."""

import asyncio
from contextlib import asynccontextmanager

import pytest
from simulation.sdk_world import simulated

from minikafka_client import Consumer, Producer, Timeout, TopicPartition

pytestmark = pytest.mark.usefixtures("quiet")

A, B = TopicPartition("t", 0), TopicPartition("t", 1)
EAGER = {"assignors": ["range"]}
KINDS = {"cooperative": {}, "eager": EAGER, "modern": {"group_protocol": "consumer"}}


async def fill(world):
    await world.create([1], [1])
    async with Producer(world.bootstrap) as producer:
        for partition in (0, 1):
            await producer.send_many("t", [b"job"] * 10, partition=partition)


def member(world, **options):
    options = {"group": "g", "start": "earliest", "auto_commit_ms": None} | options
    return Consumer(world.bootstrap, "t", **options)


async def until(condition):
    """Wait for a condition, and return how many seconds that took."""
    now = asyncio.get_running_loop().time
    began = now()
    while not condition():  # noqa: ASYNC110  # The time is virtual.
        await asyncio.sleep(0.1)
    return now() - began


@pytest.mark.parametrize("kind", ["cooperative", "modern"])
@simulated(1)
async def test_on_assigned_is_skipped_if_a_later_rebalance_adds_nothing(world, kind):
    def assigned(partitions):
        calls.append(partitions)
        first.seek_to_end(*partitions)

    calls = []
    await fill(world)
    async with member(world, on_assigned=assigned, **KINDS[kind]) as first:
        await asyncio.sleep(5)
        first.seek(A, 3)
        first.seek(B, 3)
        async with member(world, **KINDS[kind]) as second:
            await until(lambda: second.assignment)
            await asyncio.sleep(5)
            (kept,) = first.assignment
            assert (calls, await first.position(kept)) == ([[A, B]], 3)
            first.seek_to_end()
            assert await first.position(kept) == 10


@simulated(1)
async def test_the_first_assignment_is_announced_even_if_it_is_empty(world):
    calls = []
    await fill(world)
    async with member(world) as first:
        await until(lambda: first.assignment)
        async with member(world, on_assigned=calls.append) as second:
            await until(lambda: second.assignment)
            assert calls == [[], second.assignment]


@pytest.mark.parametrize("kind", KINDS)
@simulated(1)
async def test_two_members_do_not_work_on_the_same_list(world, kind):
    await fill(world)
    async with member(world, **KINDS[kind]) as first:
        await asyncio.sleep(5)
        assert len(await first.poll()) == 20
        async with member(world, **KINDS[kind]) as second:
            assert await second.poll(timeout_ms=8000) == []
            await first.commit()
            assert await until(lambda: second.assignment) < 10
            assert await second.poll(timeout_ms=5000) == []


@pytest.mark.parametrize(
    ("read", "options", "wait_s"),
    [
        (Consumer.poll, {}, 30),
        (Consumer.poll, {"drain_timeout_ms": 3000}, 3),
        (Consumer.next_batch, {}, 1),
    ],
)
@simulated(1)
async def test_a_rebalance_waits_longer_only_for_a_list(world, read, options, wait_s):
    await fill(world)
    async with member(world, heartbeat_interval_ms=100, **EAGER, **options) as first:
        await read(first)
        async with member(world, **EAGER) as second:
            assert wait_s < await until(lambda: second.assignment) < wait_s + 1
        await first.commit()  # An ordinary rebalance does not make this call raise.


@simulated(1)
async def test_closing_does_not_wait_for_the_rebalance_that_waits_for_a_list(world):
    async def work():
        await first.poll()
        await asyncio.sleep(100)

    await fill(world)
    async with member(world, heartbeat_interval_ms=100, **EAGER) as first:
        working = asyncio.create_task(work())
        await asyncio.sleep(5)
        async with member(world, **EAGER) as second:
            await asyncio.sleep(2)
            closing = asyncio.create_task(first.close(10_000))
            assert await until(lambda: closing.done() and second.assignment) < 6
        working.cancel()


@asynccontextmanager
async def waiting_for_a_slow_member(world, job_s, **options):
    """Yield a member with records in hand, whose group waits `job_s` for another member."""

    async def revoked(_):
        await asyncio.sleep(jobs.pop() if jobs else 0)

    jobs = []
    await fill(world)
    eager = {"assignors": ["cooperative-sticky", "range"], "rebalance_timeout_ms": 300_000}
    async with (
        member(world, on_revoked=revoked, **eager) as slow,
        member(world, **options) as fast,
    ):
        await until(lambda: slow.assignment and fast.assignment)
        await fast.poll()
        jobs.append(job_s)
        async with member(world):
            await asyncio.sleep(4)
            yield fast


@pytest.mark.parametrize("rebalance_timeout_ms", [2000, 30_000])
@simulated(1)
async def test_a_slow_member_does_not_fail_a_commit(world, rebalance_timeout_ms):
    lost = []
    options = {"rebalance_timeout_ms": rebalance_timeout_ms, "on_lost": lost.extend}
    options |= {"api_timeout_ms": 2000, "session_timeout_ms": 6000}
    async with waiting_for_a_slow_member(world, 15, **options) as fast:
        owned = fast.assignment
        await asyncio.gather(fast.commit(), fast.commit())
        await asyncio.sleep(15)
        assert (await fast.committed(owned), lost) == (dict.fromkeys(owned, 10), [])


@simulated(1)
async def test_an_explicit_timeout_includes_the_wait_for_a_slow_member(world):
    async with waiting_for_a_slow_member(world, 30) as fast, asyncio.timeout(2.1):
        with pytest.raises(Timeout, match="waiting for a rebalance"):
            await fast.commit(timeout_ms=2000)


@simulated(1)
async def test_a_commit_still_times_out_if_the_coordinator_is_unreachable(world):
    async with waiting_for_a_slow_member(world, 30, api_timeout_ms=10_000) as fast:
        world.nodes[0].crash(power=False)
        async with asyncio.timeout(15):
            with pytest.raises(Timeout):
                await fast.commit()


@pytest.mark.parametrize("kind", KINDS)
@simulated(1)
async def test_a_list_that_is_given_back_or_is_filling_does_not_delay_a_rebalance(world, kind):
    await fill(world)
    options = {"auto_commit_ms": 100, **KINDS[kind]}
    async with member(world, **options) as first:
        await first.poll(max_records=20, fill=True)
        async with member(world, **options) as second:
            await asyncio.sleep(8)
            first.give_back()
            lists = await asyncio.gather(
                *(each.poll(timeout_ms=15_000, fill=True) for each in (first, second))
            )
            for consumer, records in zip((first, second), lists, strict=True):
                (owned,) = consumer.assignment
                assert [each[:3] for each in records] == [(*owned, at) for at in range(10)]


@pytest.mark.parametrize("shares_topic", [False, True])
@simulated(1)
async def test_a_bounded_read_outlasts_the_wait_for_a_slow_member(world, shares_topic):
    async def revoked(_):
        await asyncio.sleep(jobs.pop() if jobs else 0)

    jobs, topic = [], "t" if shares_topic else "in"
    await fill(world)
    options = {"assignors": ["cooperative-sticky", "range"], "rebalance_timeout_ms": 300_000}
    async with (
        Consumer(world.bootstrap, topic, group="g", on_revoked=revoked, **options) as slow,
        Consumer(world.bootstrap, topic, group="g") as newcomer,
    ):
        await newcomer.unsubscribe()
        async with member(world, until="end", auto_commit_ms=600_000) as bounded:
            await until(lambda: slow.assignment and bounded.assignment)
            owned = bounded.assignment
            jobs.append(50)
            await newcomer.subscribe("in")
            await asyncio.sleep(4)
            assert len([record async for record in bounded]) == 10 * len(owned)
        assert await newcomer.committed(owned) == dict.fromkeys(owned, 10)
