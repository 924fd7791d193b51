"""Tests that, by default, time alone deletes no new record."""

import asyncio

import pytest
from simulation.log.test_documented_losses import write
from simulation.replication.test_documented_losses import EMULATE, restart_with
from simulation.sdk_world import simulated
from simulation.tools.test_moving_replicas import run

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


@pytest.mark.parametrize("age_days", [30, 5])
@pytest.mark.parametrize(("config", "last_day"), [("", 6), (f"retention.ms={10 * DAY_MS}", 9)])
@simulated(1, CHECKS)
async def test_an_old_record_ages_from_its_arrival(world, age_days, config, last_day):
    await create(world, config)
    await write_aged(world, age_days)
    await go_to_day(world, last_day)
    await restart_with(world, {})
    await asyncio.sleep(4)
    assert await world.stored() == [b"old"]
    await go_to_day(world, last_day + 1)
    assert await world.stored() == []


@pytest.mark.parametrize(
    ("settings", "config"),
    [
        (EMULATE, ""),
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
