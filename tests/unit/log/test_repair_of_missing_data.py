"""Tests `minikafka storage repair` on logs that have lost files or their ends."""

import asyncio
import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from unit.log.making import EXPIRATION_MS, NOW_MS, append, batch, marker, open_log, settings, stored
from unit.log.test_log_repair import SIZE, Capture, offsets_of, repair

from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.damage.background_check import check_segment
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.directories.directory_checkpoints import DirectoryCheckpoints
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.checkpoints import (
    CLEAN_SHUTDOWN,
    LOG_START_OFFSETS,
    META_PROPERTIES,
    RECOVERY_POINTS,
    with_checksum,
)
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.segments.indexing import load_timestamps


def write_log(log_directory: Path, segments: list[list[memoryview]]) -> Path:
    """Leave partition t-0 as this release does at a clean shutdown, and return its directory."""
    log_directory.mkdir(exist_ok=True)
    log = open_log(log_directory / "t-0", index_interval_bytes=1)
    for epoch, batches in enumerate(segments):
        if epoch:
            log.roll(NOW_MS)
        for made in batches:
            append(log, made, epoch * 4)
    log.close()
    (log_directory / META_PROPERTIES).touch()
    (log_directory / CLEAN_SHUTDOWN).touch()
    points = with_checksum(b"0\n1\nt 0 %d\n" % log.log_end_offset)
    (log_directory / RECOVERY_POINTS).write_bytes(points)
    (log_directory / LOG_START_OFFSETS).write_bytes(with_checksum(b"0\n0\n"))
    return log_directory / "t-0"


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A partition directory with segments at the offsets 0, 12 and 24, which ends at offset 36."""
    return write_log(tmp_path / "data", [[batch(3) for _ in range(4)] for _ in range(3)])


@contextmanager
def started(folder: Path) -> Iterator[PartitionLog]:
    """Open a log as a broker does, with its directory's checkpoints."""
    disk, clean = LocalDisk(), (folder.parent / CLEAN_SHUTDOWN).exists()
    checkpoints = DirectoryCheckpoints(disk, str(folder.parent), {})
    opening = PartitionLog.open_in_steps(
        disk,
        str(folder),
        topic="t",
        partition=0,
        settings=settings(),
        wall_ms=NOW_MS,
        clean=clean,
        producer_expiration_ms=EXPIRATION_MS,
        recovery_point=checkpoints.offsets_of(("t", 0)).recovery_point,
        expected=checkpoints.expectations(("t", 0), is_only_copy=False),
    )
    log = run_to_completion(opening)
    try:
        yield log
    finally:
        log.close()
        disk.close()


def checked_damage(log: PartitionLog) -> str:
    async def check() -> None:
        for segment in log.segments.all:
            async for _ in check_segment(log.segments, log.reader, segment.base_offset):
                pass

    with suppress(CorruptLogError):
        asyncio.run(check())
    return damage_of(log)


def remove(pattern: str) -> Callable[[Path], object]:
    return lambda folder: [each.unlink() for each in folder.glob(pattern)]


def shorten(base_offset: int, size: int) -> Callable[[Path], object]:
    return lambda folder: os.truncate(folder / f"{base_offset:020d}.log", size)


LOSSES: dict[str, tuple[Callable[[Path], object], range]] = {
    "the first .log file": (remove(f"{0:020d}.log"), range(12)),
    "all files of the first segment": (remove(f"{0:020d}.*"), range(12)),
    "a middle .log file": (remove("*12.log"), range(12, 24)),
    "all files of a middle segment": (remove("*12.*"), range(12, 24)),
    "the last .log file": (remove("*24.log"), range(24, 36)),
    "all files of the last segment": (remove("*24.*"), range(24, 36)),
    "all segments": (remove("0*"), range(36)),
    "an emptied segment": (shorten(12, 0), range(12, 24)),
    "the last batches of a segment": (shorten(12, 2 * SIZE), range(18, 24)),
    "the end of the log": (shorten(24, SIZE), range(27, 36)),
    "the end of the log from within a batch": (shorten(24, SIZE + 70), range(27, 36)),
}


def contents(folder: Path) -> dict[str, bytes]:
    return {each.name: each.read_bytes() for each in folder.iterdir()}


@pytest.mark.parametrize("was_started", [False, True])
@pytest.mark.parametrize("has_crashed", [False, True])
@pytest.mark.parametrize("what", LOSSES)
def test_log_is_intact_after_the_repair(
    folder: Path,
    capfd: Capture,
    caplog: pytest.LogCaptureFixture,
    what: str,
    has_crashed: bool,
    was_started: bool,
) -> None:
    lose, lost = LOSSES[what]
    lose(folder)
    if has_crashed:
        (folder.parent / CLEAN_SHUTDOWN).unlink()
    if was_started:
        with started(folder) as log:
            assert checked_damage(log)
        (folder / f"{lost[0] // 12 * 12:020d}.damaged").write_text("offsets are missing")
    before = contents(folder)
    repair(capfd, folder, "--dry-run", status=1)
    assert contents(folder) == before

    (loss,) = repair(capfd, folder)["losses"]
    assert (loss["firstOffset"], loss["lastOffset"]) == (lost[0], lost[-1])
    assert (loss["keptIn"] is None) == (loss["size"] == 0)
    assert repair(capfd, folder)["losses"] == []
    caplog.clear()
    with started(folder) as log:
        assert checked_damage(log) == ""
        assert (log.log_start_offset, log.log_end_offset) == (0, 36)
        assert offsets_of(stored(log)) == [offset for offset in range(36) if offset not in lost]
    assert caplog.text == ""


@pytest.mark.parametrize("reason", ["a .gap file", "no checksum", "an interrupted compaction"])
def test_legitimate_gap_is_not_damage(folder: Path, capfd: Capture, reason: str) -> None:
    if reason == "a .gap file":
        (folder / f"{12:020d}.gap").touch()
    elif reason == "no checksum":
        (folder.parent / RECOVERY_POINTS).write_text("0\n1\nt 0 36\n")
    else:
        shutil.copy(folder / f"{12:020d}.log", folder / "compacted")
    remove("*12.*[gxt]")(folder)
    if reason == "an interrupted compaction":
        (folder / "compacted").rename(folder / f"{12:020d}.log.swap")
    before = contents(folder)
    assert repair(capfd, folder)["losses"] == []
    assert contents(folder) == before


def test_wrong_recovery_point_does_not_condemn_intact_batches(folder: Path, capfd: Capture) -> None:
    points = folder.parent / RECOVERY_POINTS
    points.write_bytes(points.read_bytes().replace(b"t 0 36", b"t 0 26"))
    assert repair(capfd, folder)["losses"] == []


def test_outdated_damaged_file_is_removed_except_by_a_dry_run(folder: Path, capfd: Capture) -> None:
    (mark := folder / f"{12:020d}.damaged").write_text("a read error that has not recurred")
    assert repair(capfd, folder, "--dry-run")["losses"] == []
    assert mark.exists()
    assert repair(capfd, folder) == {"partitions": 1, "losses": [], "repaired": False}
    assert not mark.exists()


@pytest.mark.parametrize("base_offset", [0, 12])
def test_replaced_segment_does_not_delay_retention(
    folder: Path, capfd: Capture, base_offset: int
) -> None:
    shorten(base_offset, 0)(folder)
    repair(capfd, folder)
    log = open_log(folder, clean=True, retention_ms=1000)
    assert run_to_completion(log.reader.search_by_time(None)) is not None
    for segment in log.segments.all:
        run_to_completion(load_timestamps(segment))
    log.apply_retention(NOW_MS + 2000, 36, 10)
    assert log.log_start_offset == 36
    log.close()


def test_abort_in_a_missing_segment_still_ends_its_transaction(
    tmp_path: Path, capfd: Capture
) -> None:
    first, second, third = (batch(3, producer=(7, 0, at), transactional=True) for at in (0, 3, 6))
    abort, again, commit = (marker(7, 0, committed=each) for each in (False, False, True))
    folder = write_log(tmp_path, [[first], [abort, second, again], [third, commit]])
    remove("*3.log")(folder)
    repair(capfd, folder)
    with started(folder) as log:
        assert [entry[:3] for entry in log.reader.aborted_transactions(0, 12)] == [(7, 0, 3)]


@pytest.mark.parametrize("base_offset", [0, 12, 24])
@pytest.mark.parametrize("number", [0, 3])
def test_repair_removes_each_header_fault_that_the_broker_reports(
    folder: Path, capfd: Capture, base_offset: int, number: int
) -> None:
    """Otherwise, the doctor would advise a repair that does not help, again and again."""
    for position, bit in [(at, bit) for at in (0, 7, 11, 12, 15) for bit in (1, 4, 128)]:
        copy = shutil.copytree(folder.parent, folder.parent.with_name(f"{position}-{bit}")) / "t-0"
        data = bytearray((file := copy / f"{base_offset:020d}.log").read_bytes())
        data[number * SIZE + position] ^= bit
        file.write_bytes(data)
        assert [loss["offsets"] for loss in repair(capfd, copy)["losses"]] == [3], (position, bit)
        with started(copy) as log:
            assert checked_damage(log) == "", (position, bit)


def test_repair_agrees_with_the_broker_about_an_outdated_start_offset(
    folder: Path, capfd: Capture
) -> None:
    """Two backups of a running node have left two inventories, and retention ran before both."""
    remove(f"{0:020d}.*")(folder)
    remove(".segments-*")(folder)
    (folder / ".segments-12-1").touch()
    (folder / ".segments-12-2").touch()
    (folder.parent / CLEAN_SHUTDOWN).unlink()
    assert repair(capfd, folder.parent, "--dry-run")["losses"] == []
    with started(folder) as log:
        assert (log.log_start_offset, checked_damage(log)) == (12, "")


def test_a_repair_is_no_arrival_from_which_retention_counts(folder: Path, capfd: Capture) -> None:
    shortened, missing = (folder / f"{offset:020d}.log" for offset in (0, 12))
    os.truncate(shortened, SIZE)
    arrival_s = NOW_MS // 1000 + 60
    os.utime(shortened, (arrival_s, arrival_s))
    missing.unlink()
    repair(capfd, folder)
    assert shortened.stat().st_size > SIZE
    assert shortened.stat().st_mtime == arrival_s
    assert NOW_MS // 1000 <= missing.stat().st_mtime < arrival_s
