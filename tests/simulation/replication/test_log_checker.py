"""The background check finds damage without a reader, at its rate, and across restarts."""

import asyncio
import errno

import pytest
from simulation.damage_world import NO_CHECK, run

from minikafka.server.log.damage.marked_segments import damage_of, mark_unreadable
from minikafka.server.log.formats.checkpoints import CLEAN_SHUTDOWN
from minikafka.server.replication.repair import log_checker
from minikafka.sim import file_damage
from minikafka.sim.device import Fault
from minikafka_client import Admin, NewTopic

pytestmark = pytest.mark.usefixtures("quiet")

TIMES = f"/data/{log_checker.CHECK_TIMES}"
RATE = 10_000
SLOW_CHECK = {
    "minikafka.log.check.bytes.per.second": str(RATE),
    "log.initial.task.delay.ms": "9000",
}


def test_check_finds_damage_on_a_follower_without_using_the_page_cache():
    async def scenario(world, _, follower, __):
        disk = world.nodes[follower].disk
        disk.cache.evict(intact := disk.names.file(world.segment(follower, 0)))
        world.flip(follower, 2)
        await world.until(lambda: world.replicas(follower).repairs.repaired_count, 40)
        assert not disk.cache.holds(intact, 0, 1)
        await world.assert_all_intact()

    run(scenario)


def test_unreadable_segment_is_repaired_and_its_directory_stays_online():
    async def scenario(world, _, follower, __):
        fault = Fault("pread", world.segment(follower, 1), errno.EIO, 0, 2)
        world.nodes[follower].disk.faults.append(fault)
        await world.until(lambda: world.replicas(follower).repairs.repaired_count, 40)
        await world.assert_all_intact()

    run(scenario)


def test_passing_read_error_is_not_damage():
    async def scenario(world, only):
        fault = Fault("pread", world.segment(only, 1), errno.EIO, 0, 1)
        world.nodes[only].disk.faults.append(fault)
        await asyncio.sleep(40)
        assert (fault.times, damage_of(world.log(only))) == (0, "")

    run(scenario, topology="1")


def test_check_can_be_turned_off():
    async def scenario(world, only):
        world.flip(only, 1)
        await asyncio.sleep(100)
        assert damage_of(world.log(only)) == ""
        assert world.replicas(only).log_checker.checked_bytes == 0

    run(scenario, NO_CHECK, topology="1")


def test_check_keeps_its_rate_and_resumes_after_a_restart():
    async def scenario(world, only):
        sizes = [segment.size for segment in world.log(only).segments.all]
        checker = world.replicas(only).log_checker
        await world.until(lambda: checker.checked_bytes)
        await asyncio.sleep(7)  # Each small read counts as 64 KiB, which takes 6.6 s.
        assert checker.checked_bytes == sum(sizes[:2])
        await world.stop(only)
        world.flip(only, 0)
        world.flip(only, 2)
        await world.start(only)
        await world.until(lambda: damage_of(world.log(only)), 30)
        assert damage_of(world.log(only)).startswith(world.segment(only, 2))

    run(scenario, SLOW_CHECK, topology="1")


def test_check_reads_an_intact_log_once_a_day(monkeypatch):
    async def scenario(world, only):
        size, checker = world.log(only).segments.size_bytes, world.replicas(only).log_checker
        await asyncio.sleep(20)
        assert checker.checked_bytes == size
        await asyncio.sleep(20)
        assert checker.checked_bytes == 2 * size

    # A whole day takes too long to simulate.
    monkeypatch.setattr(log_checker, "_RECHECK_MS", 25_000)
    run(scenario, {"log.initial.task.delay.ms": "6000"}, topology="1")


@pytest.mark.parametrize("is_killed", [False, True])
def test_restart_reads_a_log_again_only_if_it_was_modified(is_killed):
    async def scenario(world, only):
        async def go_down():
            if is_killed:
                world.nodes[only].crash(power=False)
            else:
                await world.stop(only)

        await asyncio.sleep(10)
        assert world.replicas(only).log_checker.checked_bytes
        if not is_killed:
            await world.write([b"The broker's own writes do not count."])
        await go_down()
        await world.start(only)
        await asyncio.sleep(10)
        assert world.replicas(only).log_checker.checked_bytes == 0
        await go_down()
        file_damage.flip_bit(world.nodes[only].disk, world.segment(only, 1), 1000)
        await world.start(only)
        await asyncio.sleep(1)
        await go_down()  # The check has not begun yet.
        await world.start(only)
        await world.until(lambda: damage_of(world.log(only)), 10)

    run(scenario, {"log.initial.task.delay.ms": "6000"}, topology="1")


@pytest.mark.parametrize("is_killed", [False, True])
def test_modification_is_noticed_after_the_clock_was_set_back(is_killed):
    async def scenario(world, only):
        await asyncio.sleep(10)
        node = world.nodes[only]
        if is_killed:
            node.crash(power=False)
        else:
            await world.stop(only)
        last_written = TIMES if is_killed else f"/data/{CLEAN_SHUTDOWN}"
        node.disk.names.file(last_written).modified_ms += 3_600_000
        file_damage.flip_bit(node.disk, world.segment(only, 1), 1000)
        await world.start(only)
        await world.until(lambda: damage_of(world.log(only)), 10)

    run(scenario, {"log.initial.task.delay.ms": "6000"}, topology="1")


@pytest.mark.parametrize(
    "content",
    [b"0\n1\nt 0 %d\n" % 10**30, b"0\n1\nt 0 " + 5000 * b"9", b"0\n2\nt 0 1\n", 100 * b"\xff"],
    ids=["future", "too long", "shortened", "no text"],
)
def test_wrong_check_time_only_causes_another_check(content):
    async def scenario(world, only):
        await world.stop(only)
        world.nodes[only].disk.mount().replace_atomically_now(TIMES, content)
        await world.start(only)
        await world.until(lambda: world.replicas(only).log_checker.checked_bytes, 10)

    run(scenario, {"log.initial.task.delay.ms": "1000"}, topology="1")


def test_recreated_topic_does_not_inherit_the_check_time():
    async def scenario(world, only):
        await asyncio.sleep(10)
        assert world.replicas(only).log_checker.checked_bytes
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.delete_topic("t")
            await admin.create_topic(NewTopic("t", assignments={0: [only]}))
        await world.write([b"new"])
        await world.stop(only)
        await world.start(only)
        await world.until(lambda: world.replicas(only).log_checker.checked_bytes, 10)

    settings = {"log.initial.task.delay.ms": "6000", "log.retention.check.interval.ms": "300000"}
    run(scenario, settings, topology="1")


def test_resumed_check_goes_back_to_a_modified_segment():
    async def scenario(world, only):
        await world.until(lambda: world.replicas(only).log_checker.checked_bytes)
        await asyncio.sleep(7)
        await world.stop(only)
        file_damage.flip_bit(world.nodes[only].disk, world.segment(only, 0), 1000)
        await world.start(only)
        await world.until(lambda: damage_of(world.log(only)), 20)

    run(scenario, SLOW_CHECK, topology="1")


def test_check_clears_the_damage_of_a_segment_that_was_restored():
    async def scenario(world, only):
        world.flip(only, 1)
        await world.until(lambda: damage_of(world.log(only)), 40)
        await world.stop(only)
        world.flip(only, 1)
        await world.start(only)
        assert damage_of(world.log(only))
        await world.until(lambda: not list(world.replicas(only).repairs), 40)
        assert not any(path.endswith(".damaged") for path in world.nodes[only].copy_files())

    run(scenario, topology="1")


def test_a_log_that_a_reader_has_found_damaged_no_longer_counts_as_checked():
    async def scenario(world, only):
        await asyncio.sleep(10)
        log = world.log(only)
        entry = f"\n{log.topic} {log.partition} ".encode()
        assert entry in world.nodes[only].copy_files()[TIMES]
        mark_unreadable(log, log.segments.all[1].base_offset, OSError("found by a reader"))
        await world.stop(only)
        assert entry not in world.nodes[only].copy_files()[TIMES]

    settings = {"log.initial.task.delay.ms": "6000", "log.retention.check.interval.ms": "300000"}
    run(scenario, settings, topology="1")
