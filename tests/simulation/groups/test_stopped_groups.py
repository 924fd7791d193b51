"""Tests that, by default, a stopped group keeps an offset until the log's start has passed it."""

import asyncio

import pytest
from simulation.log.test_default_retention import CHECKS, DAY_MS, create, go_to_day
from simulation.log.test_documented_losses import FIRST, write
from simulation.replication.test_documented_losses import EMULATE, restart_with
from simulation.sdk_world import simulated
from simulation.tools.test_moving_replicas import run
from simulation.tools.test_unclean_elections import kill, start

from minikafka.server.coordinators.group.offsets import stopped_groups
from minikafka_client import Admin, Consumer, TopicPartition

WARNING = "stopped groups have too many offsets"


async def commit(world, *groups, topic="t", partition_count=1, offset=0):
    offsets = {TopicPartition(topic, index): offset for index in range(partition_count)}
    async with Admin(world.bootstrap) as admin:
        for group in groups:
            await admin.alter_group_offsets(group, offsets)
            await asyncio.sleep(0.01)


async def has_offset(world):
    async with Admin(world.bootstrap) as admin:
        return FIRST in await admin.list_group_offsets("g")


async def groups_on_day(world, day):
    await go_to_day(world, day)
    await asyncio.sleep(2)
    async with Admin(world.bootstrap) as admin:
        return {each.group_id for each in await admin.list_groups()}


@pytest.mark.parametrize(
    ("settings", "config", "offset", "kept_day", "gone_day"),
    [
        ({}, "", 0, 6, 8),
        ({}, "", 1, 1000, None),
        ({}, f"retention.ms={DAY_MS}", 0, 6, 8),
        ({}, f"retention.ms={30 * DAY_MS}", 0, 29, 31),
        ({"log.retention.hours": "720"}, "", 0, 29, 31),
        ({}, "retention.ms=-1", 0, 1000, None),
        ({}, "cleanup.policy=compact", 0, 1000, None),
        ({"offsets.retention.minutes": "10080"}, "retention.ms=-1", 0, 6, 8),
        (EMULATE, "retention.ms=-1", 0, 6, 8),
    ],
)
@simulated(1, CHECKS)
async def test_an_offset_lasts_a_week_and_until_the_log_start_passes_it(
    world, settings, config, offset, kept_day, gone_day
):
    await restart_with(world, settings)
    await create(world, config)
    await write(world, b"job", key=b"key")
    await commit(world, "g", offset=offset)
    await go_to_day(world, kept_day)
    assert await has_offset(world)
    if gone_day:
        await go_to_day(world, gone_day)
        assert not await has_offset(world)


@simulated("1+3", CHECKS)
async def test_an_offset_stays_while_its_leader_does_not_answer(world):
    await world.create([3])
    await write(world, b"job")
    await commit(world, "g")
    assert await run(world, "topics delete-records t --before 1 --yes") == []
    await kill(world, 3)
    assert await groups_on_day(world, 8) == {"g"}
    await start(world, 3)
    assert await groups_on_day(world, 8) == set()


@pytest.mark.parametrize(
    ("settings", "kept"), [({}, "abc"), ({"minikafka.memory.limit.bytes": str(512 << 20)}, "bc")]
)
@simulated(1, CHECKS)
async def test_a_group_costs_seven_more_offsets_on_a_small_node(
    world, monkeypatch, caplog, settings, kept
):
    monkeypatch.setattr(stopped_groups, "KEPT_OFFSETS_MAX", 16)
    await restart_with(world, settings)
    await create(world, "")
    await commit(world, *"abc")
    assert await groups_on_day(world, 8) == set(kept)
    assert caplog.text.count(WARNING) == (kept != "abc")


@simulated(1, CHECKS)
async def test_readers_of_lasting_topics_and_then_the_latest_committers_are_spared(
    world, monkeypatch, caplog
):
    monkeypatch.setattr(stopped_groups, "KEPT_OFFSETS_MAX", 3)
    await create(world, "retention.ms=-1")
    await run(world, "topics create quiet --partitions 3")
    await commit(world, "monthly")
    await commit(world, *"abcd", topic="quiet")
    await commit(world, "too wide", topic="quiet", partition_count=3)
    assert await groups_on_day(world, 8) == {"monthly", "c", "d"}
    assert caplog.text.count(WARNING) == 1
    assert "so 3 of them" in caplog.text


@simulated(1, CHECKS)
async def test_neither_fresh_nor_overtaken_offsets_displace_a_group(world, monkeypatch, caplog):
    monkeypatch.setattr(stopped_groups, "KEPT_OFFSETS_MAX", 1)
    await create(world, "")
    await write(world, b"job")
    await commit(world, "g", offset=1)
    await commit(world, "overtaken")
    await go_to_day(world, 6)
    await commit(world, "fresh", offset=1)
    assert await groups_on_day(world, 8) == {"g", "fresh"}
    assert WARNING not in caplog.text


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@simulated(1, CHECKS)
async def test_a_running_group_forgets_a_topic_that_it_has_dropped(world, protocol):
    await create(world, "retention.ms=-1")
    await run(world, "topics create other")
    await commit(world, "g")
    async with Consumer(world.bootstrap, "other", group="g", group_protocol=protocol) as consumer:
        assert [each async for each in consumer.records(2000)] == []
        await go_to_day(world, 8)
        assert not await has_offset(world)


@simulated(1, CHECKS)
async def test_turning_on_the_emulation_deletes_what_the_defaults_have_kept(world):
    await create(world, "retention.ms=-1")
    await commit(world, "g")
    await go_to_day(world, 8)
    assert await has_offset(world)
    await restart_with(world, EMULATE)
    await asyncio.sleep(4)
    assert not await has_offset(world)
