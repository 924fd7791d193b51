"""Tests who may use the last free space of a disk, and how a node frees space.

See docs/design/disks.md#the-disk-space-reserve.
"""

import asyncio
import errno
from collections.abc import AsyncIterator
from contextlib import suppress
from copy import copy
from typing import Any

import pytest
from unit.log.compacting import texts
from unit.log.making import NOW_MS, batch, marker
from unit.replication.test_full_directories import append, refused
from unit.replication.test_log_cleaner import Cleaning
from unit.replication.test_maintenance import Aging

from minikafka.operations.health import is_nearly_full
from minikafka.records.batch import read_header
from minikafka.records.builder import build_batch
from minikafka.runtime.disk_space import DiskSpace
from minikafka.server.disk_reserve import DirectorySpace, Reserve, SpaceLevel, Writer
from minikafka.server.log.directories.space_monitor import SpaceMonitor, WatchedSpace
from minikafka.server.settings.presets import DEV
from minikafka.sim.device import Fault
from minikafka.sim.disk import SimDisk

MB = 1 << 20
PATH = "/sim/data-0"


@pytest.fixture
async def space(simulated: Any, sim_disk: SimDisk) -> AsyncIterator[WatchedSpace]:
    """The space of a log directory with 8 MiB, of which 1 MiB is the reserve."""
    sim_disk.capacity = 8 * MB
    monitor = SpaceMonitor(simulated.disk, PATH, MB)
    simulated.replicas.log_manager.online_directories[0].space_state = monitor.metadata
    yield monitor.metadata
    monitor.close()


def leave(disk: SimDisk, space: WatchedSpace, free_mb: float) -> None:
    disk.capacity = disk.used + int(free_mb * MB)
    space.refresh()


@pytest.mark.parametrize(
    ("disk", "level"),
    [
        (DiskSpace(2 << 30, 1 << 40), SpaceLevel.OK),
        (DiskSpace(20 * MB, 128 * MB), SpaceLevel.OK),
        (DiskSpace(7 * MB, 128 * MB), SpaceLevel.LOW),
        (DiskSpace(6 * MB, 128 * MB), SpaceLevel.RESERVE),
        (DiskSpace(8 << 30, 8 << 30, 15, 120), SpaceLevel.RESERVE),
        (DiskSpace(8 << 30, 8 << 30, 0, 120), SpaceLevel.FULL),
    ],
)
def test_default_reserve_suits_small_and_large_disks(disk: DiskSpace, level: SpaceLevel) -> None:
    assert Reserve.of(disk, None).level(disk, SpaceLevel.OK) is level


def test_local_cluster_works_on_a_large_disk_that_is_nearly_full() -> None:
    disk = DiskSpace(50 * MB, 1 << 40)
    reserve = Reserve.of(disk, int(DEV["minikafka.disk.reserve.bytes"]))
    assert reserve.level(disk, SpaceLevel.OK) is SpaceLevel.OK


async def test_writers_stop_in_order_and_resume_with_hysteresis(
    space: WatchedSpace, sim_disk: SimDisk
) -> None:
    for free_mb, level, stopped_count in (
        (2, SpaceLevel.LOW, 0),
        (1.1, SpaceLevel.LOW, 1),
        (0.9, SpaceLevel.RESERVE, 2),
        (0.4, SpaceLevel.RESERVE, 3),
        (0.125, SpaceLevel.FULL, 4),
        (1.4, SpaceLevel.RESERVE, 2),
        (1.5, SpaceLevel.LOW, 0),
    ):
        leave(sim_disk, space, free_mb)
        admitted = []
        for writer in Writer:
            with suppress(OSError):
                space.claim(1000, writer)
                admitted.append(writer)
        assert (space.level, admitted) == (level, list(Writer)[stopped_count:])


async def test_transaction_ends_after_producers_have_reached_the_reserve(
    simulated: Any, space: WatchedSpace
) -> None:
    simulated.create("orders")
    partition = simulated.replicas.partition("orders", 0)
    append(partition, batch(producer=(7, 0, 0), transactional=True))
    with suppress(OSError):
        while True:
            append(partition, batch(size=100_000))
    assert 0.9 * MB < simulated.disk.free_space(PATH) < MB
    refused(simulated, partition, batch())
    assert append(partition, batch(producer=(7, 0, 0), transactional=True)) == 0, "a retry"
    ending = marker(7, 0, committed=True)
    partition.append(ending, read_header(ending), -1, NOW_MS, is_from_client=False)
    assert partition.log.last_stable_offset(partition.high_watermark) == partition.high_watermark


async def test_full_disk_loses_expired_and_deleted_data_at_once_and_nothing_else(
    simulated: Any, space: WatchedSpace, sim_disk: SimDisk
) -> None:
    aging = Aging(simulated)
    for topic in ("expired", "deleted", "emptied", "kept"):
        simulated.create(topic)
        aging.append(topic, size=MB // 2).log.roll(simulated.wall_clock.now_ms())
        kept = aging.append(topic, size=MB // 2)
    leave(sim_disk, space, 0)
    simulated.configure("expired", "retention.ms", "1")
    simulated.commit(simulated.delete_records("deleted"))
    emptied = simulated.replicas.partition("emptied", 0).log
    emptied.advance_log_start(emptied.log_end_offset)
    await aging.pass_by(4000)
    await aging.close()
    assert simulated.disk.free_space(PATH) > 2.9 * MB
    assert kept.log.log_start_offset == 0


async def test_only_internal_topics_are_compacted_deep_in_the_reserve(
    simulated: Any, space: WatchedSpace, sim_disk: SimDisk
) -> None:
    cleaning = Cleaning(simulated)
    logs = [cleaning.compacted(topic) for topic in ("__consumer_offsets", "prices")]
    for free_mb, record_counts in (0.4, [1, 2]), (0.9, [1, 1]):
        leave(sim_disk, space, free_mb)
        await cleaning.wake()
        assert [len(texts(log)) for log in logs] == record_counts
    await cleaning.close()


async def test_part_of_the_ballast_is_saved_for_the_next_start(
    simulated: Any, sim_disk: SimDisk
) -> None:
    def ballast_count() -> int:
        return sum(name.startswith(".ballast") for name in simulated.disk.listdir(PATH))

    monitor, levels = SpaceMonitor(simulated.disk, PATH, 4 * MB), []
    space = monitor.metadata
    monitor.on_change.append(lambda: levels.append(space.level))
    assert not space.grow_ballast(uptime_s=1), "a short-lived node on a large disk needs none"
    while space.grow_ballast(uptime_s=3600):
        pass
    for remaining in (14, 12, 10, 8, 6, 4, 4):
        leave(sim_disk, space, 0)
        await asyncio.sleep(0)
        assert not space.grow_ballast(uptime_s=3600)
        assert ballast_count() == remaining
    assert levels == [SpaceLevel.RESERVE, SpaceLevel.FULL]
    monitor.close()
    restarted = SpaceMonitor(simulated.disk, PATH, 4 * MB)
    restarted.close()
    assert (restarted.metadata.level, ballast_count()) == (SpaceLevel.RESERVE, 2)
    leave(sim_disk, restarted.metadata, 0)
    assert (restarted.metadata.level, ballast_count()) == (SpaceLevel.RESERVE, 0)


@pytest.mark.parametrize("writer", [Writer.PRODUCER, Writer.REPLICA])
async def test_refused_large_write_shows_in_the_level_until_it_fits(
    space: WatchedSpace, sim_disk: SimDisk, writer: Writer
) -> None:
    leave(sim_disk, space, 1.4)
    with pytest.raises(OSError, match="reserved"):
        space.claim(MB, writer)
    for free_mb, level in (1.9, SpaceLevel.RESERVE), (2, SpaceLevel.LOW), (1.1, SpaceLevel.LOW):
        leave(sim_disk, space, free_mb)
        assert space.level is level


async def test_tools_warn_before_a_reserve_of_more_than_a_tenth(
    simulated: Any, space: WatchedSpace, sim_disk: SimDisk
) -> None:
    simulated.disk.replace(f"{PATH}/other", bytes(7 * MB))
    leave(sim_disk, space, 1.5)
    total_bytes, usable_bytes = simulated.replicas.log_manager.online_directories[0].space()
    assert usable_bytes == MB // 2
    assert is_nearly_full(total_bytes, usable_bytes)


async def test_large_essential_write_gets_ballast(space: WatchedSpace, sim_disk: SimDisk) -> None:
    while space.grow_ballast(uptime_s=0):
        pass
    leave(sim_disk, space, 0.25)
    space.claim(200_000, Writer.ESSENTIAL)
    assert sim_disk.capacity - sim_disk.used > 400_000


@pytest.mark.parametrize(
    "reported", [DiskSpace(0, 0), DiskSpace(8 * MB, 8 * MB, 0, 500)], ids=["no size", "no inodes"]
)
async def test_meaningless_figures_count_as_full_only_while_a_trial_write_fails(
    sim_disk: SimDisk, reported: DiskSpace
) -> None:
    class Unmeasured(type(sim_disk.mount())):
        __slots__ = ()

        def space(self, path: str) -> DiskSpace:
            return reported

    disk = sim_disk.mount()
    disk.__class__ = Unmeasured
    disk.mkdir("/fuse")
    space = WatchedSpace(disk, "/fuse", None, lambda: None)
    space.claim(MB, Writer.PRODUCER)
    assert space.level is SpaceLevel.OK
    sim_disk.faults.append(Fault("create", "/fuse", errno.ENOSPC, 0, None))
    space.write_failed(OSError(errno.ENOSPC, "No space left on device"))
    assert space.level is SpaceLevel.FULL
    sim_disk.heal()
    space.check_hidden_shortage()
    space.refresh()
    assert (space.level, disk.listdir("/fuse")) == (SpaceLevel.OK, [])


async def test_records_expire_early_only_when_producers_are_about_to_be_refused(
    simulated: Any, space: WatchedSpace, sim_disk: SimDisk
) -> None:
    aging = Aging(simulated)
    simulated.create("old")
    log = aging.append("old", size=1000).log
    simulated.configure("old", "retention.ms", "1")
    starts = []
    for free_mb in (2, 1.1):
        leave(sim_disk, space, free_mb)
        await aging.pass_by(4000)
        starts.append(log.log_start_offset)
    await aging.close()
    assert starts == [0, log.log_end_offset]


async def test_start_releases_ballast_until_an_exceeded_quota_has_room(
    simulated: Any, space: WatchedSpace, sim_disk: SimDisk
) -> None:
    while space.grow_ballast(uptime_s=0):
        pass
    names = set(simulated.disk.listdir(PATH))
    sim_disk.faults.append(Fault("append", "/", errno.EDQUOT, 0, 13))
    restarted = WatchedSpace(simulated.disk, PATH, MB, lambda: None)
    assert restarted.level is SpaceLevel.RESERVE
    assert names ^ set(simulated.disk.listdir(PATH)) == {f".ballast-{n:02}" for n in range(3, 16)}


@pytest.mark.parametrize("code", [errno.EDQUOT, errno.ENOSPC])
async def test_hidden_shortage_releases_ballast_and_keeps_it_from_producers(
    simulated: Any, space: WatchedSpace, sim_disk: SimDisk, code: int
) -> None:
    simulated.create("orders")
    partition = simulated.replicas.partition("orders", 0)
    while space.grow_ballast(uptime_s=0):
        pass
    names = set(simulated.disk.listdir(PATH))
    sim_disk.faults.append(Fault("append", "/", code, 0, None))
    with pytest.raises(OSError, match=r"quota|space") as failure:
        append(partition, batch())
    simulated.replicas.storage_failed(partition, failure.value)
    levels = []
    for _ in range(2):
        space.check_hidden_shortage()
        space.refresh()
        levels.append(space.level)
        assert names ^ set(simulated.disk.listdir(PATH)) == {".ballast-15"}
        sim_disk.heal()
    assert levels == [SpaceLevel.RESERVE, SpaceLevel.OK]


async def test_new_log_avoids_a_full_directory(
    simulated: Any, space: WatchedSpace, sim_disk: SimDisk
) -> None:
    simulated.create("orders")
    logs = simulated.replicas.log_manager
    other = copy(logs.online_directories[0])
    other.space_state = DirectorySpace()
    logs.online_directories.append(other)
    leave(sim_disk, space, 0.4)
    unassigned = simulated.image.partition("orders", 0)._replace(directories=())
    assert logs.choose_directory("new", 0, unassigned) is logs.online_directories.pop()


async def test_active_segment_is_compacted_once_space_is_low(
    simulated: Any, space: WatchedSpace, sim_disk: SimDisk
) -> None:
    cleaning = Cleaning(simulated)
    log = cleaning.compacted("prices")
    for _ in range(12):
        made = build_batch([(simulated.wall_clock.now_ms(), b"key", bytes(100_000), ())])
        append(simulated.replicas.partition("prices", 0), memoryview(bytearray(made)))
    for free_mb, record_count in (5, 12), (2, 1):
        leave(sim_disk, space, free_mb)
        await cleaning.wake()
        assert log.segments.size_bytes // 100_000 == record_count
    await cleaning.close()


async def test_hidden_shortage_ends_on_a_disk_with_little_space(
    space: WatchedSpace, sim_disk: SimDisk
) -> None:
    space.write_failed(OSError(errno.EDQUOT, "Disk quota exceeded"))
    leave(sim_disk, space, 1.9)
    assert space.level is SpaceLevel.FULL
    space.check_hidden_shortage()
    space.refresh()
    assert space.level is SpaceLevel.LOW


async def test_directory_without_a_size_reports_when_it_is_full(
    simulated: Any, space: WatchedSpace, sim_disk: SimDisk, monkeypatch: pytest.MonkeyPatch
) -> None:
    directory = simulated.replicas.log_manager.online_directories[0]
    monkeypatch.setattr(type(directory.disk), "space", lambda *_: DiskSpace(0, 0))
    space.refresh()
    assert directory.space() == (-1, -1)
    sim_disk.faults.append(Fault("create", PATH, errno.ENOSPC, 0, None))
    space.write_failed(OSError(errno.ENOSPC, "No space left on device"))
    assert directory.space() == (-1, 0)
