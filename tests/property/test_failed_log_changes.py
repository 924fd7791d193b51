"""Fails every disk call of every change to a log, and checks that the change is atomic.

See docs/design/log.md#atomic-changes.
"""

from collections.abc import Awaitable, Callable
from errno import EIO, ENOSPC
from functools import partial
from uuid import UUID

import pytest
from property.failing_calls import (
    FAILURES,
    FailingCall,
    Failure,
    assert_matches_replay,
    copy_of,
    each_call,
    fill,
)
from unit.log.compacting import Row, clean, rows
from unit.log.making import EXPIRATION_MS, NOW_MS, append, batch, marker, settings

from minikafka.records.batch import assign_offsets, read_header
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.errors import is_shortage
from minikafka.server.log.formats.checkpoints import MetaProperties
from minikafka.server.log.index_memory import IndexMemory
from minikafka.sim.disk import SimDisk

OPTIONS = {
    "settings": settings(
        segment_bytes=1000,
        index_interval_bytes=100,
        preallocate=True,
        cleanup_policy=("compact", "delete"),
    ),
    "wall_ms": NOW_MS,
    "producer_expiration_ms": EXPIRATION_MS,
}
LATER_MS = NOW_MS + 10**10


class Process:
    """A process that has just opened the log, so that a change also has to load what it needs."""

    def __init__(self, disk: SimDisk) -> None:
        self.disk = disk
        self.directory = LogDirectory.open(disk.mount(), "/data", node_id=1)
        self.directory.index_memory = IndexMemory(0)  # Changes then use the index files too.
        self.log = self.directory.open_log("t", 0, **OPTIONS)

    def state(self) -> tuple[int, int, list[Row]]:
        assert_matches_replay(self.log)
        return self.log.log_start_offset, self.log.log_end_offset, rows(self.log)

    def crash(self, *, power: bool) -> Process:
        self.disk.heal()
        self.disk.crash(power)
        return Process(self.disk)


@pytest.fixture
async def start() -> Callable[[], Process]:
    """Return a function that starts a process on a new copy of a disk with a filled log."""
    disk = SimDisk()
    LogDirectory.write_meta(disk.mount(), "/data", MetaProperties(1, "cluster", UUID(int=1 << 80)))
    directory = LogDirectory.open(disk.mount(), "/data", node_id=1)
    fill(directory.create_log("t", 0, UUID(int=7), **OPTIONS))
    await directory.close(clean=True)
    return lambda: Process(copy_of(disk))


# Each change can be repeated after it has failed or succeeded.


async def lead(process: Process, *, size: int) -> None:
    if process.log.log_end_offset == 12:
        append(process.log, batch(size=size, producer=(1, 0, 3)), epoch=6)


async def follow(process: Process, *, first: int, size: int) -> None:
    """Replicate four epochs with an abort in the middle, starting at the offset `first`."""
    made = [
        batch(size=size),
        batch(producer=(3, 0, 0), transactional=True),
        marker(3, 0, committed=False),
        batch(producer=(4, 0, 0), transactional=True),
    ]
    for number, each in enumerate(made):
        assign_offsets(each, first + number, 5 + number)
    try:
        if process.log.log_end_offset <= first:
            process.log.append_replicated(b"".join(made), NOW_MS)
    finally:
        log = process.log
        assert log.leader_epochs.latest_start < log.log_end_offset
        # This holds even after an error that takes the directory offline.
        assert (4 in log.producers.entries) == (log.log_end_offset > first)


async def roll(process: Process) -> None:
    process.log.roll(NOW_MS)
    await process.log.flush()


async def delete_records(process: Process) -> None:
    process.log.advance_log_start(7)


async def expire(process: Process, *, below: int) -> None:
    process.log.delete_old_segments(LATER_MS, below)
    await process.directory.purge(2 * LATER_MS)


async def compact(process: Process) -> None:
    await clean(process.directory.disk, process.log)


async def remove_markers(process: Process) -> None:
    for wall_ms in (NOW_MS, LATER_MS):
        await clean(process.directory.disk, process.log, wall_ms=wall_ms)


CHANGES: dict[str, Callable[[Process], Awaitable[None]]] = {
    "append": partial(lead, size=10),
    "append that rolls": partial(lead, size=700),
    "replicate": partial(follow, first=12, size=10),
    "replicate after a gap": partial(follow, first=14, size=650),
    "roll": roll,
    "truncate the active segment": lambda process: process.directory.truncate_log("t", 0, 9),
    "truncate several segments": lambda process: process.directory.truncate_log("t", 0, 5),
    "restart at a later offset": lambda process: process.directory.truncate_log_fully("t", 0, 20),
    "restart at offset 0": lambda process: process.directory.truncate_log_fully("t", 0, 0),
    "delete records": delete_records,
    "expire some segments": partial(expire, below=8),
    "expire all segments": partial(expire, below=12),
    "compact": compact,
    "compact twice": remove_markers,
}
SLOW = {"compact twice", "restart at offset 0", "expire some segments", "append that rolls"}


@pytest.mark.parametrize("failure", FAILURES)
@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[pytest.mark.slow] * (name in SLOW)) for name in CHANGES]
)
async def test_change_is_atomic(start: Callable[[], Process], name: str, failure: Failure) -> None:
    change, process = CHANGES[name], start()
    before = process.state()
    await change(process)
    after = process.state()
    allowed = [before, after]
    # These two consist of two changes each.
    if name == "replicate after a gap":
        allowed.append((0, 14, before[2]))
    if name == "expire all segments":
        allowed.append((8, 12, [row for row in before[2] if row[0] >= 8]))

    async def fail(fault: FailingCall) -> tuple[Process, bool]:
        """Run the change with the fault, and return whether the directory stays online."""
        process = start()
        process.disk.faults.append(fault)
        try:
            await change(process)
        except OSError as error:
            assert error.errno == failure.error or process.disk.has_failed_fsync  # noqa: PT017 - the error is optional
            return process, is_shortage(error)
        assert not (fault.failed and failure.error == EIO), "an I/O error was swallowed"
        if not fault.failed:
            process.disk.heal()
        return process, True

    for fault in each_call(failure):
        process, is_online = await fail(fault)
        if is_online:
            assert process.state() in allowed
        if is_online and failure.ending == "continue":
            # The caller may repeat the change, or go on to something else.
            other, _ = await fail(fault.again())
            other.disk.heal()
            await change(other)
            assert other.state() == after
            process.disk.heal()
        else:
            process = process.crash(power=failure.ending == "power")
            assert {*before[2]} & {*after[2]} <= {*process.state()[2]} <= {*before[2], *after[2]}
        await assert_keeps_new_records(process)


async def assert_keeps_new_records(process: Process) -> None:
    """Append and flush, and check that the files then hold exactly what the log has served."""
    log = process.log
    expected = rows(log)
    for sequence in range(3):
        offset = append(log, batch(producer=(9, 0, sequence)), epoch=9)
        expected.append((offset, b"k0", bytes(10)))
    state = process.state()
    assert state[2] == expected
    await log.flush()
    await process.directory.checkpoints.write_recovery_points()
    await process.directory.checkpoints.write_log_start_offsets()
    assert process.crash(power=False).state() == state


@pytest.mark.parametrize("refused", [(), ("rename",)])
async def test_retention_needs_no_free_space(
    start: Callable[[], Process], refused: tuple[str, ...]
) -> None:
    process = start()
    for operation in ("append", *refused):
        process.disk.fail(operation, error=ENOSPC, times=None)
    await expire(process, below=12)
    assert process.state() == (12, 12, [])
    files = process.directory.disk.scan("/data/t-0")
    assert [file.size for file in files if ".log" in file.name] == [0]
    assert process.crash(power=False).state() == (12, 12, [])


@pytest.mark.parametrize("offset", [8, 20])
async def test_truncation_on_a_full_disk_forgets_the_removed_batches(
    start: Callable[[], Process], offset: int
) -> None:
    """A retry of a removed batch must be stored again, and a removed transaction must end."""
    process = start()
    log, retry = process.log, read_header(batch(producer=(1, 0, 2)))
    append(log, batch(producer=(3, 0, 0), transactional=True), epoch=6)
    assert log.producers.check(retry) is not None
    process.disk.fail("append", error=ENOSPC, times=None)
    (log.truncate_to if offset == 8 else log.truncate_fully_and_start_at)(offset)
    assert process.state()[1] == offset
    assert log.producers.check(retry) is None
