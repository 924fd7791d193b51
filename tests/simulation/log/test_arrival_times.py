"""Tests how copies and new segments affect the arrival from which retention counts.

See docs/operating/retention.md#importing-old-records.
"""

import asyncio

import pytest
from harness.promises import shows
from harness.protocol.share_worker import Queue
from simulation.log.test_default_retention import CHECKS, DAY_MS, create, go_to_day, write_aged
from simulation.log.test_documented_losses import FIRST, write
from simulation.replication.test_documented_losses import EMULATE, restart_with
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import run
from simulation.tools.test_unclean_elections import partition

from minikafka.protocol.messages import alter_replica_log_dirs as log_dirs
from minikafka.sim.node import LOG_DIR
from minikafka_client import Admin, BrokerError

pytestmark = pytest.mark.usefixtures("quiet")


def segment_count(node):
    return len(list(node.segments("t-0")))


async def move(world, replicas):
    async with Admin(world.bootstrap) as admin:
        await admin.alter_partition_reassignments({FIRST: replicas})
    await until(lambda: list(partition(world).replicas) == replicas)


async def assert_kept_until(world, last_day):
    await go_to_day(world, last_day)
    assert await world.stored() == [b"old"]
    await go_to_day(world, last_day + 1.1)
    assert await world.stored() == []


@shows("Retention deletes unread", "For old records, set `message.timestamp.type=LogAppendTime`.")
@pytest.mark.parametrize(
    ("kind", "age_days", "last_day"),
    [
        pytest.param("CreateTime", 0, 6, id="ordinary"),
        pytest.param("CreateTime", 3, 3, id="import expires by its timestamp"),
        pytest.param("CreateTime", 30, 8, id="import stays for one more retention"),
        pytest.param("LogAppendTime", 3, 6, id="remedy"),
    ],
)
@simulated(3, CHECKS)
async def test_a_move_on_the_second_day_is_no_arrival(world, kind, age_days, last_day):
    await world.create([1])
    await run(world, f"configs alter topic t --set message.timestamp.type={kind}")
    await write_aged(world, age_days)
    await go_to_day(world, 2)
    await move(world, [2])
    await assert_kept_until(world, last_day)


@simulated(3, CHECKS)
async def test_an_in_sync_follower_knows_the_arrival(world):
    await world.create([1, 2])
    await write_aged(world, 3)
    await move(world, [2])
    await assert_kept_until(world, 6)


@simulated(3, CHECKS)
async def test_every_segment_of_one_fetch_gets_its_time(world):
    await world.create([1])
    await run(world, f"configs alter topic t --set segment.ms={DAY_MS // 2}")
    for day in range(3):
        await go_to_day(world, day)
        await write(world, b"%d" % day, timestamp_ms=world.nodes[0].machine.wall_ms())
    await go_to_day(world, 6)
    await move(world, [2])
    assert segment_count(world.nodes[1]) == 3
    await go_to_day(world, 8.5)
    assert await world.stored() == [b"2"]


@simulated(1, CHECKS | {"log.dirs": f"{LOG_DIR},/other"})
async def test_a_move_to_another_directory_is_no_arrival(world):
    await create(world, "")
    await write_aged(world, 0)
    await go_to_day(world, 5)
    (node,) = world.nodes
    target = "/other" if node.partition_dir("t-0").startswith(LOG_DIR) else LOG_DIR
    topics = [log_dirs.AlterReplicaLogDirTopic(name="t", partitions=[0])]
    wanted = [log_dirs.AlterReplicaLogDir(path=target, topics=topics)]
    async with Queue(world.bootstrap, "t") as raw:
        await raw.ask(log_dirs.AlterReplicaLogDirsRequest(dirs=wanted))
    await until(lambda: node.partition_dir("t-0").startswith(target))
    await assert_kept_until(world, 6)


@simulated(1, CHECKS)
async def test_removing_the_padding_after_a_crash_is_no_arrival(world):
    await create(world, "preallocate=true -c segment.bytes=1048576")
    await write_aged(world, 0)
    (node,) = world.nodes
    node.crash(power=False)
    await go_to_day(world, 5)
    node.start()
    await assert_kept_until(world, 6)


@simulated(1, CHECKS)
async def test_a_lower_retention_keeps_an_import_that_delete_records_removes(world):
    await create(world, "")
    await write_aged(world, 5)
    await run(world, "configs alter topic t --set retention.ms=3600000")
    await asyncio.sleep(4)
    assert await world.stored() == [b"old"]
    await run(world, "topics delete-records t")
    assert await world.stored() == []


@simulated(1, CHECKS)
async def test_a_limit_on_the_timestamps_refuses_an_import(world):
    await create(world, f"message.timestamp.before.max.ms={DAY_MS}")
    with pytest.raises(BrokerError, match="INVALID_TIMESTAMP"):
        await write_aged(world, 2)


@simulated(1, CHECKS)
async def test_a_segment_rolls_although_its_timestamps_stand_still(world):
    await create(world, "")
    for day in range(0, 16, 2):
        await go_to_day(world, day)
        await write(world, b"%d" % day, timestamp_ms=1)
    assert await world.stored() == [b"8", b"10", b"12", b"14"]


@pytest.mark.parametrize(
    ("settings", "config", "count"),
    [({}, "", 2), (EMULATE, "retention.ms=-1", 1), ({}, "cleanup.policy=compact", 1)],
)
@simulated(1, CHECKS)
async def test_after_a_restart_an_old_first_timestamp_rolls_once(world, settings, config, count):
    await restart_with(world, settings)
    await create(world, config)
    await write(world, b"a", b"b", key=b"key", timestamp_ms=1)
    assert segment_count(world.nodes[0]) == 1
    await restart_with(world, {})
    await write(world, b"c", b"d", key=b"key", timestamp_ms=1)
    assert segment_count(world.nodes[0]) == count
