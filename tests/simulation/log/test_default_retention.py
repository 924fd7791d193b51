"""Tests that, by default, time alone deletes no new record and no offset that is still needed."""

import asyncio

import pytest
from simulation.log.test_documented_losses import FIRST, write
from simulation.replication.test_documented_losses import EMULATE, restart_with
from simulation.sdk_world import simulated
from simulation.tools.test_moving_replicas import run

from minikafka.server.coordinators.group.offsets import expiry
from minikafka_client import Admin, Consumer

pytestmark = pytest.mark.usefixtures("quiet")

DAY_S = 86_400
DAY_MS = 1000 * DAY_S
CHECKS = {
    "log.initial.task.delay.ms": "1000",
    "log.retention.check.interval.ms": "1000",
    "offsets.retention.check.interval.ms": "1000",
}


async def go_to_day(world, day):
    for node in world.nodes:
        node.machine.wall_offset_s = day * DAY_S
    await asyncio.sleep(4)


async def create(world, config):
    assert await run(world, f"topics create t {config and '-c'} {config}") == []


async def write_aged(world, days):
    await write(world, b"old", timestamp_ms=world.nodes[0].machine.wall_ms() - days * DAY_MS)


async def commit(world, *groups):
    async with Admin(world.bootstrap) as admin:
        for group in groups:
            await admin.alter_group_offsets(group, {FIRST: 0})


async def has_offset(world):
    async with Admin(world.bootstrap) as admin:
        return FIRST in await admin.list_group_offsets("g")


@pytest.mark.parametrize(("age_days", "last_day"), [(30, 6), (5, 1)])
@simulated(1, CHECKS)
async def test_only_a_segment_that_arrives_expired_ages_from_its_arrival(world, age_days, last_day):
    await create(world, "")
    await write_aged(world, age_days)
    await go_to_day(world, last_day)
    await restart_with(world, {"log.retention.hours": "168"})  # This is still the default week.
    await asyncio.sleep(4)
    assert await world.stored() == [b"old"]
    await go_to_day(world, last_day + 1)
    assert await world.stored() == []


@pytest.mark.parametrize(
    ("settings", "config"),
    [
        (EMULATE, ""),
        ({"log.retention.hours": "100"}, ""),
        ({}, f"retention.ms={7 * DAY_MS}"),
        ({}, "retention.bytes=0"),
        ({}, "cleanup.policy=compact,delete"),
    ],
)
@simulated(1, CHECKS)
async def test_a_setting_deletes_an_import_at_the_next_check(world, settings, config):
    await restart_with(world, settings)
    await create(world, config)
    await write(world, b"old", key=b"key", timestamp_ms=1)
    await asyncio.sleep(4)
    assert await world.stored() == []


@simulated(1, CHECKS)
async def test_a_file_time_from_a_wrong_clock_keeps_nothing(world):
    await create(world, "")
    await write_aged(world, 0)
    (node,) = world.nodes
    path = next(each for each in node.copy_files() if "/t-0/" in each and each.endswith(".log"))
    node.disk.names.file(path).modified_ms += 365 * DAY_MS
    await go_to_day(world, 8)
    assert await world.stored() == []


@pytest.mark.parametrize(
    ("settings", "config", "kept_day", "gone_day"),
    [
        ({}, "", 6, 8),
        ({}, f"retention.ms={DAY_MS}", 6, 8),
        ({}, f"retention.ms={30 * DAY_MS}", 29, 31),
        ({"log.retention.hours": "720"}, "", 29, 31),
        ({}, "retention.ms=-1", 1000, None),
        ({}, "cleanup.policy=compact", 1000, None),
        ({"offsets.retention.minutes": "10080"}, "retention.ms=-1", 6, 8),
        (EMULATE, "retention.ms=-1", 6, 8),
    ],
)
@simulated(1, CHECKS)
async def test_a_paused_groups_offset_lasts_as_long_as_the_records(
    world, settings, config, kept_day, gone_day
):
    await restart_with(world, settings)
    await create(world, config)
    await commit(world, "g")
    await go_to_day(world, kept_day)
    assert await has_offset(world)
    if gone_day:
        await go_to_day(world, gone_day)
        assert not await has_offset(world)


@pytest.mark.parametrize("other_count", [2, 3])
@simulated(1, CHECKS)
async def test_too_many_idle_offsets_expire_after_a_week(world, monkeypatch, other_count):
    monkeypatch.setattr(expiry, "IDLE_OFFSETS_MAX", 3)
    await create(world, "retention.ms=-1")
    await commit(world, "g", *map(str, range(other_count)))
    await go_to_day(world, 8)
    assert await has_offset(world) == (other_count == 2)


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
