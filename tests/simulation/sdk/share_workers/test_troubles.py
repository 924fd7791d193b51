"""Tests `ShareService` and `ShareConsumer` in particular situations, in virtual time."""

import asyncio
from typing import Any

import pytest
from harness.sdk.consumer_scenario import World, scenario
from harness.waiting import eventually
from mutants.share_worker_mutants import send_stale_locks_along
from simulation.sdk.share_workers.scenario import LOCK_S, QUEUE_SETTINGS

from minikafka.sim.cluster.topologies import TOPOLOGIES
from minikafka_client import (
    Admin,
    BrokerError,
    CorruptData,
    NewTopic,
    Producer,
    ResourceType,
    Retry,
    Service,
    ShareConsumer,
    ShareRecord,
    ShareService,
    TopicPartition,
)
from minikafka_client.share import batches

on_one_node = scenario(simulated="1", settings=QUEUE_SETTINGS)
on_three_nodes = scenario(simulated="3", settings=QUEUE_SETTINGS)
LIMIT_2 = {"share.delivery.count.limit": 2}


def service_of(world: World, handler: Any, **options: Any) -> ShareService:
    options = {"group": world.name, "dead_letter_topic": None} | options
    return ShareService(handler, world.bootstrap, world.name, **options)


def worker_of(world: World, **options: Any) -> ShareConsumer:
    return ShareConsumer(world.bootstrap, world.name, group=world.name, start="earliest", **options)


async def within(seconds: float, condition: Any) -> None:
    """Wait for a condition, for a span of virtual time."""
    async with asyncio.timeout(seconds):
        await eventually(condition)


async def dead_letters(world: World) -> list[tuple[bytes | None, bytes | None]]:
    consumer = await world.consumer(topics=["dead"])
    return [
        (each.value, dict(each.headers)["dead-letter.error.class"])
        async for each in consumer.records(1000)
    ]


@on_one_node
async def test_missing_topics_are_reported_until_they_exist(
    world: World, caplog: pytest.LogCaptureFixture
) -> None:
    async with service_of(world, print, dead_letter_topic="dead") as service:
        await within(6, lambda: f"topic {world.name}" in (service.health().problem or ""))
        await world.create()
        await within(6, lambda: "topic dead does not exist" in (service.health().problem or ""))
        assert f"topic {world.name}" in caplog.text
        assert "topic dead does not exist" in caplog.text
        assert "auto.create.topics.enable" in service.health().problem
        await world.create(topic="dead")
        await within(6, lambda: service.health().healthy)


@pytest.mark.parametrize("kind", [Service, ShareService])
@scenario(
    simulated="1",
    settings={
        **QUEUE_SETTINGS,
        "auto.create.topics.enable": "true",
        "default.replication.factor": "3",
    },
)
async def test_a_service_says_why_its_dead_letter_topic_is_not_created(world, caplog, kind) -> None:
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic(world.name, 1, 1))
        options = {"group": world.name, "dead_letter_topic": "dead"}
        async with kind(print, world.bootstrap, world.name, **options) as service:
            await within(6, lambda: "dead does not exist" in (service.health().problem or ""))
            assert "INVALID_REPLICATION_FACTOR" in service.health().problem
            assert service.health().problem in caplog.text
            await admin.create_topic(NewTopic("dead", 1, 1))
            await within(6, lambda: service.health().healthy)


@pytest.mark.parametrize("timeout_ms", [None, 60_000])
@on_one_node
async def test_a_long_job_is_stuck_only_without_an_explicit_timeout(
    world: World, timeout_ms: int | None
) -> None:
    await world.create(records=1)
    options = {"handler_timeout_ms": timeout_ms, "stuck_after_ms": 2000}
    async with service_of(world, lambda _: asyncio.sleep(10), **options) as service:
        await within(5, lambda: service.health().in_progress)
        await asyncio.sleep(5)
        assert service.health().healthy == (timeout_ms is not None)


@pytest.mark.parametrize("timeout_ms", [None, 60_000])
@on_one_node
async def test_both_the_busy_and_the_idle_worker_report_a_blocked_window(
    world: World, caplog: pytest.LogCaptureFixture, timeout_ms: int | None
) -> None:
    await world.create()
    window = {"share.partition.max.record.locks": 100}
    await world.admin.alter_configs(ResourceType.GROUP, world.name, window)
    finish = asyncio.Event()

    def handle(job: ShareRecord) -> Any:
        return finish.wait() if job.offset == 0 else None

    one, other = (
        service_of(world, handle, concurrency=1, handler_timeout_ms=timeout_ms) for _ in range(2)
    )
    async with one, other:
        await world.write(*range(100))
        await asyncio.sleep(10)
        assert (one.health().problem, other.health().problem) == (None, None)
        await world.write(100)
        await within(8, lambda: one.health().problem and other.health().problem)
        assert f"{world.name}-0 is blocked by the unfinished record at offset 0" in caplog.text
        assert one.health().healthy == (timeout_ms is not None)
        finish.set()
        await within(4, lambda: not (one.health().problem or other.health().problem))


@pytest.mark.parametrize("is_cancelled", [False, True])
@on_one_node
async def test_a_record_that_arrives_after_a_read_has_ended_is_not_renewed(
    world: World, is_cancelled: bool
) -> None:
    await world.create(records=1)
    async with worker_of(world) as idle, worker_of(world) as other:
        idle.accept((await idle.next_batch())[0])
        await idle.commit()
        async with Producer(world.bootstrap) as producer:
            await producer.send(world.name, b"first")
            idle.accept((await idle.next_batch())[0])
            if is_cancelled:
                with pytest.raises(TimeoutError):
                    async with asyncio.timeout(0.1):
                        await idle.next_batch()
            else:
                assert await idle.next_batch(100) == []
            await asyncio.sleep(0.02)
            await producer.send(world.name, b"late")
        (late,) = await other.next_batch(2000 * LOCK_S)
        assert (late.value, late.delivery_count) == (b"late", 1 + is_cancelled)


@pytest.mark.parametrize("is_planted", [False, True])
@on_three_nodes
async def test_a_lock_from_before_a_leader_change_does_not_harm_a_later_record(
    world: World, monkeypatch: pytest.MonkeyPatch, is_planted: bool
) -> None:
    if is_planted:
        send_stale_locks_along(monkeypatch)
    await world.admin.create_topic(NewTopic(world.name, 1, 3))
    lock = {"share.record.lock.duration.ms": 30_000}
    await world.admin.alter_configs(ResourceType.GROUP, world.name, lock)
    await world.write("old")
    async with worker_of(world) as worker, worker_of(world) as other:
        await worker.next_batch()
        replicas = list((await world.admin.describe_topic(world.name)).partitions[0].replicas)
        for order in (replicas[::-1], replicas):
            await world.admin.alter_partition_reassignments({world.first: order})
            await world.admin.elect_leaders([world.first])
            await asyncio.sleep(0.3)
        await other.next_batch()
        await world.write("new")
        assert [each.value for each in await worker.next_batch()] == [b"new"]
        assert bool(await other.next_batch(40_000)) == is_planted


@on_three_nodes
async def test_start_and_reading_work_while_a_broker_is_unresponsive(world: World) -> None:
    await world.create(partitions=3, records=1)
    async with worker_of(world) as first:  # This creates the coordinators' topics.
        await eventually(lambda: first.assignment)
    leaders = {}
    for topic in ("__consumer_offsets", "__share_group_state"):
        leaders[topic] = (await world.admin.describe_topic(topic)).partitions[0].leader
    plans = zip(TOPOLOGIES["3"], world.nodes, strict=True)
    frozen = next(node for plan, node in plans if plan.node_id not in leaders.values())
    world.nodes[0].loop.network.cut("client", frozen.machine.name)
    handled: list[ShareRecord] = []
    async with asyncio.timeout(8):
        options = {"group": "second", "concurrency": 1, "close_timeout_ms": 500}
        async with service_of(world, handled.append, **options):
            await eventually(lambda: len(handled) == 2)


@on_one_node
async def test_a_refused_dead_letter_in_the_last_delivery_is_kept_until_it_fits(
    world: World,
) -> None:
    await world.create()
    await world.admin.alter_configs(ResourceType.GROUP, world.name, LIMIT_2)
    await world.admin.create_topic(NewTopic("dead", 1, 1, configs={"max.message.bytes": 1}))
    await world.write("job")
    with pytest.raises(BrokerError, match="too large"):
        await service_of(world, lambda _: 1 / 0, dead_letter_topic="dead", stop_signals=()).run()
    async with service_of(world, print, dead_letter_topic="dead") as service:
        await within(10, lambda: "too large" in (service.health().problem or ""))
        await world.admin.alter_configs(ResourceType.TOPIC, "dead", {"max.message.bytes": None})
        await within(15, lambda: service.health().healthy and not service.health().in_progress)
    assert await dead_letters(world) == [(b"job", b"UnfinishedDeliveries")]


@on_one_node
async def test_a_corrupt_record_gets_a_dead_letter_with_its_location(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    await world.create(records=1)
    await world.create(topic="dead")
    monkeypatch.setattr(batches, "has_valid_crc", lambda _: False)
    for _ in range(5):
        with pytest.raises(CorruptData):
            await service_of(world, print, dead_letter_topic="dead", stop_signals=()).run()
    assert await dead_letters(world) == [(None, b"UnreadableBatch")]


@on_one_node
async def test_a_last_delivery_that_arrives_after_a_cancellation_gets_its_dead_letter(
    world: World,
) -> None:
    await world.create(records=1)
    await world.create(topic="dead")
    await world.admin.alter_configs(ResourceType.GROUP, world.name, LIMIT_2)
    async with worker_of(world) as holder:
        (record,) = await holder.next_batch()
        service = service_of(world, print, dead_letter_topic="dead", stop_signals=())
        running = asyncio.create_task(service.run())
        await eventually(lambda: service.health().assignment)
        await asyncio.sleep(1.1)
        running.cancel()
        holder.release(record)
        await holder.commit()
        await asyncio.wait([running])
    assert await dead_letters(world) == [(b"0", b"UnfinishedDeliveries")]


@on_one_node
async def test_a_run_of_bad_jobs_does_not_hold_up_the_others(world: World) -> None:
    await world.create(records=20)
    handled = []

    def handle(job: ShareRecord) -> None:
        assert job.offset >= 6
        handled.append(job.offset)

    patient = Retry(backoff_ms=600_000, backoff_max_ms=600_000)
    async with service_of(world, handle, concurrency=2, retry=patient):
        await within(15, lambda: len(handled) == 14)


@on_one_node
async def test_a_service_with_one_attempt_slows_down_in_an_outage(world: World) -> None:
    await world.create(records=200)
    async with service_of(world, lambda _: 1 / 0, concurrency=4, retry=Retry(1)) as service:
        await within(5, lambda: service.metrics()["records-rejected-total"])
        await asyncio.sleep(5)
        assert service.metrics()["records-rejected-total"] < 40


@on_one_node
async def test_a_fatal_error_is_raised_when_the_block_ends(world: World) -> None:
    await world.create()
    async with Admin(world.bootstrap) as admin:
        await admin.alter_group_offsets(world.name, {TopicPartition(world.name, 0): 0})
    service = await service_of(world, print).__aenter__()
    await within(5, lambda: service.health().state == "failed")
    with pytest.raises(BrokerError, match="GROUP_ID_NOT_FOUND"):
        await service.__aexit__(None, None, None)
