"""Tests that a node warns once if its clock is far behind the newest time in its metadata log."""

import asyncio

import pytest
from simulation.security.rights.stage import creating, simulated

DAY_S = 86_400
WARNING = "behind the newest time in the metadata log"
CONSTANT_SNAPSHOTS = {"metadata.log.max.record.bytes.between.snapshots": "1"}


def warnings(caplog):
    return [message for message in caplog.messages if WARNING in message]


async def restart(stage, clock_change_s):
    node = stage.nodes["b1"]
    node.stop()
    await node.down.wait()
    node.machine.wall_offset_s += clock_change_s
    await stage.start()


@pytest.mark.parametrize("settings", [{}, CONSTANT_SNAPSHOTS], ids=["log", "snapshot"])
@pytest.mark.parametrize(("change_s", "count"), [(-3 * DAY_S - 60, 1), (-60, 0), (DAY_S, 0)])
def test_a_node_that_starts_in_the_past_warns(caplog, settings, change_s, count):
    @simulated(settings=settings)
    async def scenario(stage):
        await stage.operate(creating("before"))
        await asyncio.sleep(1)
        # Without a shutdown, no record follows the snapshot.
        stage.nodes["b1"].crash(power=False)
        await restart(stage, change_s)
        await stage.operate(creating("after"))

    scenario()
    assert ["3 days" in message for message in warnings(caplog)] == [True] * count


@simulated()
async def test_records_from_the_past_do_not_hide_it_at_the_next_start(stage, caplog):
    for change_s in (-DAY_S, 0, DAY_S):
        await restart(stage, change_s)
    assert len(warnings(caplog)) == 2


@simulated("1+3", started=False)
async def test_a_new_node_compares_its_clock_with_the_records_that_it_fetches(stage, caplog):
    machine = stage.nodes["b1"].machine
    machine.wall_offset_s -= DAY_S
    await stage.start()
    await asyncio.sleep(5)
    assert len(warnings(caplog)) == 1
    for change_s in (DAY_S, -DAY_S):
        machine.wall_offset_s += change_s
        await asyncio.sleep(5)
    assert len(warnings(caplog)) == 2
