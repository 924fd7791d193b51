"""Tests followers whose disk is full, or whose leader has a compacted or corrupt log."""

from errno import ENOSPC

from harness.brokers.replicated import run_scenario
from scenarios.replication.replication_scenarios import start_cluster, wait_until_caught_up
from unit.log.making import NOW_MS, append, batch

SEGMENT = f"/data/orders-0/{0:020d}.log"


async def start_pair(world, **config):
    """Return the leader and the follower of a new partition."""
    await start_cluster(world, 1, 2, **config)
    return world.nodes[1], world.nodes[2]


def test_follower_with_a_full_disk_acknowledges_only_flushed_records():
    async def scenario(world):
        leader, follower = await start_pair(world, flush_messages="1")
        await world.produce(1, b"first")
        # The follower appends this many batches in several steps, of which the second fails.
        follower.disk.fail("append", SEGMENT, error=ENOSPC, after=1, times=None)
        for _ in range(300):
            append(leader.partition().log, batch(timestamp=0))
        await world.produce(1, b"last", acks=1)
        progress = leader.partition().followers[2]
        await world.until(lambda: progress.log_end_offset > 1)
        assert progress.log_end_offset <= follower.partition().log.durable_offset < 300
        follower.disk.heal()
        await wait_until_caught_up(world)
        assert follower.values() == leader.values()

    run_scenario(scenario, 0)


def test_follower_with_a_full_disk_confirms_a_deletion_only_once_it_is_durable():
    async def scenario(world):
        leader, follower = await start_pair(world)
        await world.produce(1, b"deleted")
        follower.disk.fail("create", "/data/log-start-offset", error=ENOSPC, times=2)
        leader.partition().delete_records(1)
        await world.produce(1, b"kept")
        await world.until(lambda: leader.partition().followers[2].log_start_offset == 1)
        leader.crash()
        follower.crash()
        await follower.start()
        assert follower.values() == [b"kept"]

    run_scenario(scenario, 0)


def test_records_after_a_gap_survive_a_full_disk_and_a_crash():
    async def scenario(world):
        leader, follower = await start_pair(world)
        follower.disk.fail("create", "/data/cleaner-offset", error=ENOSPC)
        await world.produce(1, b"before")
        # A topic that used to be compacted has such gaps.
        leader.partition().log.append_replicated(batch(base_offset=5, leader_epoch=0), NOW_MS)
        await world.produce(1, b"after")
        expected = leader.values()
        leader.crash()
        follower.crash()
        await follower.start()
        assert follower.values() == expected

    run_scenario(scenario, 0)


def test_follower_neither_stores_nor_skips_a_corrupt_batch(caplog):
    async def scenario(world):
        leader, follower = await start_pair(world)
        append(leader.partition().log, batch())
        leader.disk.flip(SEGMENT, 70)
        await world.produce(1, b"intact", acks=1)
        await world.until(lambda: "sent invalid records" in caplog.text)
        assert (follower.values(), leader.partition().high_watermark) == ([], 0)
        leader.disk.flip(SEGMENT, 70)
        await wait_until_caught_up(world)
        assert follower.values() == [bytes(10), b"intact"]

    run_scenario(scenario, 0)


def test_damage_that_a_truncation_finds_stops_only_that_partition(caplog):
    async def scenario(world):
        old, new = await start_pair(world)
        world.create(1, 2, topic="intact")
        await world.produce(1, b"committed")
        world.loop.network.cut("b1", "b2")
        position = old.partition().log.segments.active.size
        await world.produce(1, b"unreplicated", acks=1)
        old.disk.flip(SEGMENT, position + 16)
        for topic in ("orders", "intact"):
            world.change(topic=topic, isr=[2], leader=2)
        await world.until(lambda: new.partition(topic="intact").is_leader)
        world.loop.network.heal("b1", "b2")
        await world.until(lambda: "replication has stopped" in caplog.text)
        append(new.partition(topic="intact").log, batch(), epoch=1)
        await world.until(lambda: new.partition(topic="intact").isr == {1, 2})
        await world.until(lambda: old.values(topic="intact") == [bytes(10)])
        assert new.partition().isr == {2}
        assert caplog.text.count("replication has stopped") == 1

    run_scenario(scenario, 0)


def test_follower_that_is_elected_while_it_waits_for_the_disk_drops_the_fetched_records():
    async def scenario(world):
        leader, follower = await start_pair(world)
        await world.produce(1, b"committed")
        follower.disk.flush_s, operations = 0.2, follower.disk.operations
        leader.partition().log.append_replicated(batch(base_offset=5, leader_epoch=0), NOW_MS)
        await world.produce(1, b"uncommitted", acks=1, timeout_ms=0)  # It waits for no follower.
        await world.until(lambda: follower.disk.operations > operations)
        world.change(leader=2)
        await world.until(lambda: follower.partition().log.gaps.are_allowed)
        assert follower.values() == [b"committed"]

    run_scenario(scenario, 0)
