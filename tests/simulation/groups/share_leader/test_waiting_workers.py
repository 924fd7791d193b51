"""A job wakes few of the waiting workers, but never waits while one of them could take it."""

import asyncio

import pytest
from harness.protocol.share_worker import ACCEPT, RELEASE, queue_scenario

from minikafka.server.broker_services.share.delayed_share_fetch import DelayedShareFetch
from minikafka_client import NewTopic, Producer

ONE_JOB = {"max_wait_ms": 25_000, "max_records": 1, "share_acquire_mode": 1}


async def waiting(queue, count, **fields):
    """Start workers one after another, and return their waiting fetches."""
    fetches = []
    for _ in range(count):
        fetches.append(asyncio.ensure_future((await queue.worker()).fetch(**ONE_JOB | fields)))
        await asyncio.sleep(0.1)
    return fetches


async def soon(fetches):
    async with asyncio.timeout(3):
        return await asyncio.gather(*fetches)


@pytest.fixture
def retries(monkeypatch):
    tried, retry = [], DelayedShareFetch.try_complete
    monkeypatch.setattr(DelayedShareFetch, "try_complete", lambda f: tried.append(f) or retry(f))
    return tried


@queue_scenario(simulated="1")
async def test_jobs_wake_only_the_workers_that_they_need(queue, world, retries):
    await queue.create(isolation_level="read_committed")
    fetches = await waiting(queue, 30)
    retries.clear()
    await queue.put(3)
    assert await soon(fetches[:3]) == [[(n, n, 1)] for n in range(3)]
    async with Producer(queue.bootstrap, transactional_id="t") as producer, producer.transaction():
        await producer.send_many(queue.name, [b"job"] * 27)
        await asyncio.sleep(1)
        assert len(retries) < 10
    assert await soon(fetches[3:]) == [[(n, n, 1)] for n in range(3, 30)]


@queue_scenario(simulated="1")
async def test_job_passes_the_workers_that_cannot_take_it(queue, world):
    await queue.create()
    absent, gone = await queue.worker(), await queue.worker()
    assert await absent.fetch() == await gone.fetch() == []
    choosy = await waiting(queue, 2, min_bytes=100_000)
    willing = await waiting(queue, 1)
    gone.channel.close()
    await queue.put(1)
    assert await soon(willing) == [[(0, 0, 1)]]
    assert await asyncio.gather(*choosy) == [[], []]


@queue_scenario(simulated="1")
async def test_job_passes_a_worker_that_takes_one_from_another_partition(queue, world):
    await queue.create(NewTopic(queue.name, 3))
    fetches = await waiting(queue, 3, partitions=range(3))
    async with Producer(queue.bootstrap, linger_ms=50) as producer:
        await asyncio.gather(*(producer.send(queue.name, b"job", partition=n) for n in range(3)))
    assert await soon(fetches) == [[(0, 0, 1)]] * 3


@pytest.mark.parametrize("cause", ["release", "disconnect", "lock", "window"])
@queue_scenario(simulated="1")
async def test_jobs_that_become_available_reach_all_waiting_workers(queue, world, cause):
    lock_ms = 2000 if cause == "lock" else 30_000
    await queue.create(record_lock_duration_ms=lock_ms, partition_max_record_locks=100)
    await queue.put(100, 5)
    holder = await queue.worker()
    assert await holder.take() == [(0, 99, 1)]
    fetches = await waiting(queue, 5)
    if cause == "disconnect":
        holder.channel.close()
    elif cause != "lock":
        await holder.acknowledge((0, 99, RELEASE if cause == "release" else ACCEPT))
    assert all(await soon(fetches))


@queue_scenario(simulated="1")
async def test_worker_keeps_its_place_until_it_gets_a_job(queue, world):
    await queue.create()
    first = await queue.worker()
    assert await first.fetch() == []
    second, third = await waiting(queue, 2)
    await queue.put(1)
    assert await soon([second]) == [[(0, 0, 1)]]
    assert (await soon([first.fetch(**ONE_JOB), queue.put(1)]))[0] == [(1, 1, 1)]
    results = await soon([third, first.fetch(**ONE_JOB), queue.put(2)])
    assert results[:2] == [[(2, 2, 1)], [(3, 3, 1)]]


@queue_scenario(simulated="1")
async def test_worker_that_is_a_segment_behind_does_not_wait_for_its_minimum(queue, world):
    await queue.create(NewTopic(queue.name, 1, configs={"segment.ms": "1000"}))
    await queue.put(1)
    fetches = await waiting(queue, 1, min_bytes=1000)
    await asyncio.sleep(2)
    assert not fetches[0].done()
    await queue.put(500)
    assert await soon(fetches) == [[(0, 0, 1)]]


@queue_scenario(simulated="1")
async def test_error_reaches_all_waiting_workers(queue, world):
    await queue.create()
    fetches = await waiting(queue, 5)
    await world.admin.delete_topic(queue.name)
    assert await soon(fetches) == [[]] * 5
