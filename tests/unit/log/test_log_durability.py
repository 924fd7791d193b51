"""Tests the guarantees of flushing a log, and the behavior after a failed flush."""

import asyncio
import errno
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from unit.log.making import NOW_MS, append, batch, open_log

from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.formats.checkpoints import MetaProperties
from minikafka.server.log.partition_log import PartitionLog


class FailingDisk(LocalDisk):
    """A disk whose next flush fails if `fails` is set."""

    def __init__(self) -> None:
        super().__init__()
        self.fails = False

    async def in_thread(self, work: Callable[..., None], *arguments: object) -> None:
        self._fail_if_set()
        await super().in_thread(work, *arguments)

    async def flush_together(self, targets: Sequence[Any]) -> list[Exception | None]:
        self._fail_if_set()
        return await super().flush_together(targets)

    def _fail_if_set(self) -> None:
        if self.fails:
            self.fails = False
            raise OSError(errno.EIO, "the platter is scratched")


async def test_flush_keeps_failing_after_a_failed_fsync(tmp_path: Path) -> None:
    disk = FailingDisk()
    log = open_log(tmp_path / "t-0", disk=disk)
    append(log, batch(3))
    assert await log.flush() == 3
    append(log, batch(3))
    disk.fails = True
    for _ in range(2):
        with pytest.raises(OSError, match="scratched"):
            await log.flush()
    assert log.recovery_point == 3
    with pytest.raises(OSError, match="scratched"):
        log.close(clean=True)
    log.close(clean=False)


async def test_cancelled_flush_leaves_its_paths_for_the_close(tmp_path: Path) -> None:
    """Otherwise, a power failure could lose `partition.metadata` despite a clean shutdown."""
    log = open_log(tmp_path / "t-0")
    append(log, batch(3))
    flush = asyncio.create_task(log.flush())
    await asyncio.sleep(0)
    flush.cancel()
    with suppress(asyncio.CancelledError):
        await flush
    assert f"{log.directory}/partition.metadata" in log.close()


async def test_a_directory_that_could_not_be_flushed_gets_no_marker(tmp_path: Path) -> None:
    disk = FailingDisk()
    LogDirectory.write_meta(disk, str(tmp_path), MetaProperties(1, "c", None))
    directory = LogDirectory.open(disk, str(tmp_path), node_id=1)
    disk.fails = True
    with pytest.raises(OSError, match="scratched"):
        await directory.close(clean=True)
    assert ".kafka_cleanshutdown" not in disk.listdir(str(tmp_path))
    again = LogDirectory.open(disk, str(tmp_path), node_id=1)
    assert not again.was_clean
    await again.close(clean=True)
    assert ".kafka_cleanshutdown" in disk.listdir(str(tmp_path))


async def test_first_batch_and_roll_request_a_flush(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", segment_bytes=200)
    flush_requests: set[int] = set()
    log.on_flush_due = lambda of: flush_requests.add(of.log_end_offset)
    for _ in range(3):
        append(log, batch(size=150))
    assert flush_requests == {0, 1, 2}
    assert await log.flush() == 3
    names = LocalDisk().listdir(str(tmp_path / "t-0"))
    log.roll(NOW_MS)
    log.roll(NOW_MS)  # An empty segment does not roll.
    assert flush_requests == {0, 1, 2, 3}
    assert len(LocalDisk().listdir(str(tmp_path / "t-0"))) == len(names) + 4


async def test_never_flushed_log_requests_a_flush_on_its_first_batch(tmp_path: Path) -> None:
    flush_requests: list[int] = []

    def owned(log: PartitionLog) -> PartitionLog:
        log.on_flush_due = lambda of: flush_requests.append(of.log_end_offset)
        return log

    log = owned(open_log(tmp_path / "t-0"))
    log.truncate_fully_and_start_at(5)  # Like a follower whose leader deleted its first records.
    append(log, batch())
    assert flush_requests == [5]
    log.close(clean=False)  # The process is killed before the flush.
    log = owned(open_log(tmp_path / "t-0", clean=False, log_start_offset=5))
    append(log, batch())
    assert flush_requests == [5, 6]
    assert await log.flush() == 7
    log.close(clean=False)
    log = owned(open_log(tmp_path / "t-0", clean=False, log_start_offset=5, recovery_point=7))
    append(log, batch(), epoch=1)
    assert flush_requests == [5, 6]


def test_clean_close_returns_the_unflushed_paths(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0")
    append(log, batch(3))
    path = str(tmp_path / "t-0")
    assert set(log.close()) == {
        path,
        f"{path}/00000000000000000000.log",
        f"{path}/00000000000000000000.index",
        f"{path}/00000000000000000000.timeindex",
        f"{path}/00000000000000000003.snapshot",
        f"{path}/leader-epoch-checkpoint",
        f"{path}/partition.metadata",
    }


def test_a_preallocated_segment_is_trimmed_when_it_is_sealed(tmp_path: Path) -> None:
    log = open_log(tmp_path / "t-0", preallocate=True, segment_bytes=1 << 20)
    made = batch()
    append(log, made)
    path = tmp_path / "t-0" / "00000000000000000000.log"
    assert path.stat().st_size == 1 << 20
    log.roll(NOW_MS)
    assert path.stat().st_size == len(made)
    assert (tmp_path / "t-0" / "00000000000000000001.log").stat().st_size == 1 << 20
    log.close()
    assert (tmp_path / "t-0" / "00000000000000000001.log").stat().st_size == 0
