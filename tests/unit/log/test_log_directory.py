"""Tests a log directory's identity, lock, checkpoints and partition subdirectories."""

import asyncio
import errno
import os
from pathlib import Path
from uuid import UUID

import pytest
from unit.log.making import EXPIRATION_MS, NOW_MS, append, batch, settings

from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.tasks import yield_to_loop
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.directories.offset_checkpoint import OffsetCheckpoint
from minikafka.server.log.directories.partition_directories import create_partition_directory
from minikafka.server.log.directories.shutdown_markers import renew_markers
from minikafka.server.log.errors import LogDirectoryError, UnusableNameError
from minikafka.server.log.formats.checkpoints import (
    CLEAN_SHUTDOWN,
    FLUSHED_SHUTDOWN,
    MetaProperties,
    decode_offsets,
    encode_clean_shutdown,
    encode_flushed_shutdown,
)
from minikafka.server.log.partition_log import PartitionLog
from minikafka.sim.disk import SimDisk

CLUSTER = "Nj5GKOPgT4q9kBth5aocGg"
TOPIC_ID = UUID(int=0x1234567890ABCDEF1234567890ABCDEF)
UNIQUE = UUID(int=0xABCDEF)


def formatted(path: Path) -> str:
    LogDirectory.write_meta(LocalDisk(), str(path), MetaProperties(1, CLUSTER, UUID(int=7 << 80)))
    return str(path)


def opened(path: Path, node_id: int = 1, cluster_id: str | None = CLUSTER) -> LogDirectory:
    return LogDirectory.open(LocalDisk(), str(path), node_id=node_id, cluster_id=cluster_id)


def create(directory: LogDirectory, topic: str, partition: int = 0) -> PartitionLog:
    return directory.create_log(
        topic,
        partition,
        TOPIC_ID,
        settings=settings(),
        wall_ms=NOW_MS,
        producer_expiration_ms=EXPIRATION_MS,
    )


def reopen(directory: LogDirectory, topic: str, partition: int = 0) -> PartitionLog:
    return directory.open_log(
        topic,
        partition,
        settings=settings(),
        wall_ms=NOW_MS,
        producer_expiration_ms=EXPIRATION_MS,
    )


def test_formatting_makes_the_directory_and_its_properties(tmp_path: Path) -> None:
    path = tmp_path / "deep" / "data"
    assert LogDirectory.read_meta(LocalDisk(), str(path)) is None
    formatted(path)
    meta = LogDirectory.read_meta(LocalDisk(), str(path))
    assert meta is not None
    assert (meta.node_id, meta.cluster_id) == (1, CLUSTER)
    assert [name.name for name in path.iterdir()] == ["meta.properties"]


def test_directory_of_another_node_or_cluster_is_rejected(tmp_path: Path) -> None:
    formatted(tmp_path)
    with pytest.raises(LogDirectoryError, match="belongs to node 1"):
        opened(tmp_path, node_id=2)
    with pytest.raises(LogDirectoryError, match="belongs to cluster"):
        opened(tmp_path, cluster_id="another")
    (tmp_path / "meta.properties").write_text("version=0\nbroker.id=1\n")
    with pytest.raises(LogDirectoryError, match="version 0"):
        opened(tmp_path)
    (tmp_path / "meta.properties").unlink()
    with pytest.raises(LogDirectoryError, match="not formatted"):
        opened(tmp_path)


async def test_the_lock_is_held_until_the_close(tmp_path: Path) -> None:
    formatted(tmp_path)
    directory = opened(tmp_path)
    with pytest.raises(LogDirectoryError, match="lock"):
        opened(tmp_path)
    await directory.close(clean=False)
    await opened(tmp_path).close(clean=False)


async def test_clean_shutdown_writes_checkpoints_and_the_marker(tmp_path: Path) -> None:
    formatted(tmp_path)
    directory = opened(tmp_path)
    assert not directory.was_clean
    log = create(directory, "seg")
    create(directory, "with-dash", 12)
    for _ in range(3):
        append(log, batch(10))
    log.advance_log_start(12)
    await directory.close(clean=True, broker_epoch=117, high_watermarks={("seg", 0): 30})
    assert (tmp_path / ".kafka_cleanshutdown").read_text() == '{"version":0,"brokerEpoch":117}'
    points = decode_offsets((tmp_path / "recovery-point-offset-checkpoint").read_bytes())
    assert points == {("seg", 0): 30, ("with-dash", 12): 0}
    starts = (tmp_path / "log-start-offset-checkpoint").read_text()
    assert starts == "0\n2\nseg 0 12\n#crc32c 0 933840126\n"
    assert (tmp_path / "replication-offset-checkpoint").read_text() == "0\n1\nseg 0 30\n"

    again = opened(tmp_path)
    assert (again.was_clean, again.previous_broker_epoch) == (True, 117)
    assert (tmp_path / ".kafka_cleanshutdown").exists()
    again.scan(0)
    assert not (tmp_path / ".kafka_cleanshutdown").exists()
    assert again.checkpoints.high_watermarks == {("seg", 0): 30}
    found = again.scan(NOW_MS)
    assert [(f.topic, f.partition, f.topic_id) for f in found] == [
        ("seg", 0, TOPIC_ID),
        ("with-dash", 12, TOPIC_ID),
    ]
    log = reopen(again, "seg")
    assert (log.log_start_offset, log.log_end_offset, log.recovery_point) == (12, 30, 30)
    append(log, batch(10))
    await again.close(clean=False)

    third = opened(tmp_path)
    assert not third.was_clean
    log = reopen(third, "seg")
    assert (log.log_start_offset, log.log_end_offset, log.recovery_point) == (12, 40, 30)
    await third.close(clean=False)


async def test_periodic_checkpoints_are_used_by_recovery(tmp_path: Path) -> None:
    formatted(tmp_path)
    directory = opened(tmp_path)
    log = create(directory, "t")
    append(log, batch(10))
    await log.flush()
    append(log, batch(10))
    await directory.checkpoints.write_recovery_points()
    await directory.checkpoints.write_high_watermarks({("t", 0): 15})
    await directory.close(clean=False)
    again = opened(tmp_path)
    log = reopen(again, "t")
    assert (log.recovery_point, log.log_end_offset) == (10, 20)
    assert again.checkpoints.high_watermarks == {("t", 0): 15}
    await again.close(clean=False)


async def test_clock_that_is_set_back_does_not_keep_deleted_files(tmp_path: Path) -> None:
    formatted(tmp_path)
    directory = opened(tmp_path)
    log, _ = create(directory, "t"), create(directory, "u")
    append(log, batch(10))
    log.roll(NOW_MS)
    log.advance_log_start(10)
    log.delete_old_segments(NOW_MS, 10)
    directory.schedule_delete("u", 0, UNIQUE, wall_ms=NOW_MS, delay_ms=1000)
    for step_ms, remain in ((1, True), (3_600_000, False)):
        await directory.purge(NOW_MS - step_ms)
        for path in (directory.path, log.directory):
            assert any("delete" in name for name in directory.disk.listdir(path)) == remain
    await directory.close(clean=False)


async def test_segments_deleted_after_a_quiet_time_are_removed_when_due(tmp_path: Path) -> None:
    formatted(tmp_path)
    directory = opened(tmp_path)
    log = create(directory, "t")
    for _ in range(2):
        await directory.purge(NOW_MS)
        append(log, batch(10))
        log.roll(NOW_MS)
        log.advance_log_start(log.log_end_offset)
        log.delete_old_segments(NOW_MS, log.log_end_offset)
        await directory.purge(NOW_MS)
        assert any(name.endswith(".deleted") for name in directory.disk.listdir(log.directory))
        await directory.purge(NOW_MS + 10**9)
        assert not any(name.endswith(".deleted") for name in directory.disk.listdir(log.directory))
    await directory.close(clean=False)


def test_checkpoint_is_correct_when_its_partitions_change(tmp_path: Path) -> None:
    checkpoint = OffsetCheckpoint(LocalDisk(), str(tmp_path), "replication-offset-checkpoint")
    first, second, third = ("t", 0), ("t", 1), ("100%d", 0)
    for offsets in (
        {first: 1, second: 2},
        {first: 3, second: 2**63 - 1},
        {second: 5, first: 4},
        {second: 5, third: 6},
        {},
    ):
        checkpoint.offsets = offsets
        checkpoint.write_now()
        assert decode_offsets((tmp_path / "replication-offset-checkpoint").read_bytes()) == offsets


async def test_concurrent_checkpoint_does_not_exceed_a_truncated_log(tmp_path: Path) -> None:
    formatted(tmp_path)
    directory = opened(tmp_path)
    log = create(directory, "t")
    for _ in range(3):
        append(log, batch(10))
    await log.flush()
    log.advance_log_start(20)
    await directory.checkpoints.write_recovery_points()
    await directory.checkpoints.write_log_start_offsets()
    await asyncio.gather(
        directory.truncate_log("t", 0, 10),
        directory.checkpoints.write_recovery_points(),
        directory.checkpoints.write_log_start_offsets(),
    )
    assert (log.recovery_point, log.log_start_offset, log.log_end_offset) == (0, 10, 10)
    await directory.close(clean=False)
    for name, most in (("recovery-point", 0), ("log-start", 10)):
        checkpoint = (tmp_path / f"{name}-offset-checkpoint").read_bytes()
        assert decode_offsets(checkpoint).get(("t", 0), 0) <= most


async def test_deletion_renames_first_and_removes_after_the_delay(tmp_path: Path) -> None:
    formatted(tmp_path)
    directory = opened(tmp_path)
    log = create(directory, "t")
    append(log, batch(10))
    region = log.read(0, 1000, max_offset=10, min_one_batch=True).region
    assert region is not None
    directory.schedule_delete("t", 0, UNIQUE, wall_ms=NOW_MS, delay_ms=1000)
    renamed = tmp_path / f"t-0.{UNIQUE.hex}-delete"
    assert renamed.is_dir()
    assert directory.logs == {}
    create(directory, "t")
    await directory.purge(NOW_MS + 999)
    assert renamed.is_dir()
    await directory.purge(NOW_MS + 1000)
    assert not renamed.exists()
    assert len(region.read(0, region.size)) == region.size
    region.release()
    await directory.close(clean=False)


async def test_interrupted_deletion_resumes_after_a_restart(tmp_path: Path) -> None:
    formatted(tmp_path)
    directory = opened(tmp_path)
    create(directory, "t" * 249, 3)
    directory.schedule_delete("t" * 249, 3, UNIQUE, wall_ms=NOW_MS, delay_ms=10**9)
    (renamed,) = [name for name in LocalDisk().listdir(str(tmp_path)) if "-delete" in name]
    assert len(renamed) == 255
    await directory.close(clean=True)
    again = opened(tmp_path)
    assert again.scan(NOW_MS) == []
    await again.purge(NOW_MS)
    assert renamed not in LocalDisk().listdir(str(tmp_path))
    await again.close(clean=False)


async def test_stray_directories_are_renamed_and_kept(tmp_path: Path) -> None:
    formatted(tmp_path)
    directory = opened(tmp_path)
    create(directory, "t")
    path = directory.set_aside("t", 0, UNIQUE, "it is not assigned")
    assert path == f"{tmp_path}/t-0.{UNIQUE.hex}-stray"
    assert directory.scan(NOW_MS) == []
    await directory.purge(NOW_MS + 10**12)
    assert LocalDisk().stat(path).is_directory
    await directory.close(clean=False)


async def test_unexpected_subdirectory_is_named_in_the_error(tmp_path: Path) -> None:
    formatted(tmp_path)
    directory = opened(tmp_path)
    (tmp_path / "a-file").write_text("ignored")
    (tmp_path / "__cluster_metadata-0").mkdir()
    (tmp_path / "t-0").mkdir()
    (found,) = directory.scan(NOW_MS)
    assert (found.topic, found.topic_id) == ("t", None)
    (tmp_path / "hello").mkdir()
    with pytest.raises(LogDirectoryError, match="hello"):
        directory.scan(NOW_MS)
    await directory.close(clean=False)


@pytest.mark.parametrize(
    "name",
    [
        "recovery-point-offset-checkpoint",
        "log-start-offset-checkpoint",
        "replication-offset-checkpoint",
        "cleaner-offset-checkpoint",
    ],
)
async def test_corrupt_checkpoint_is_logged_and_ignored(
    tmp_path: Path, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    formatted(tmp_path)
    (tmp_path / name).write_text("0\n5\nt 0 1\n")
    directory = opened(tmp_path)
    assert name in caplog.text
    assert directory.checkpoints.high_watermarks == {}
    await directory.close(clean=False)
    caplog.clear()
    (tmp_path / name).write_text("")
    await opened(tmp_path).close(clean=False)
    assert not caplog.records


async def test_creating_an_existing_log_fails(tmp_path: Path) -> None:
    formatted(tmp_path)
    directory = opened(tmp_path)
    create(directory, "t")
    with pytest.raises(UnusableNameError):
        create(directory, "t")
    await directory.close(clean=False)


@pytest.mark.parametrize(
    "name",
    [
        "+probe-0.0-delete",
        "probe.0-delete",
        f".a_b--10.{UNIQUE.hex}-delete",
        f"{'t' * 213}-0.{UNIQUE.hex}-delete",
    ],
)
async def test_probe_or_deleted_log_of_any_release_is_removed(tmp_path: Path, name: str) -> None:
    formatted(tmp_path)
    (tmp_path / name).mkdir()
    directory = opened(tmp_path)
    assert directory.scan(NOW_MS) == []
    await directory.purge(NOW_MS)
    assert not (tmp_path / name).exists()
    await directory.close(clean=False)


async def test_folders_of_other_programs_are_kept(tmp_path: Path, caplog) -> None:
    formatted(tmp_path)
    names = ["backup.do-not-delete", "t-0.1-delete", "t-0.1-future", f"t.{UNIQUE.hex}-delete"]
    for name in (*names, ".snapshot", "@eaDir"):
        (tmp_path / name).mkdir()
    directory = opened(tmp_path)
    assert (directory.scan(NOW_MS), directory.future_paths) == ([], {})
    await directory.purge(NOW_MS)
    assert all((tmp_path / name).exists() for name in names)
    assert caplog.text.count("keeping this folder") == len(names)
    await directory.close(clean=False)


@pytest.mark.parametrize("name", [".data", "@kafka", "t-01", "backup-2027-01-02"])
async def test_refused_folder_does_not_cost_the_clean_shutdown(tmp_path: Path, name: str) -> None:
    formatted(tmp_path)
    await opened(tmp_path).close(clean=True)
    (tmp_path / name).mkdir()
    directory = opened(tmp_path)
    with pytest.raises(LogDirectoryError, match="not a partition directory"):
        directory.scan(NOW_MS)
    await directory.close(clean=False)
    assert (tmp_path / ".kafka_cleanshutdown").exists()


async def test_probe_left_by_a_crash_does_not_turn_an_unusable_name_into_a_disk_failure(
    tmp_path: Path,
) -> None:
    formatted(tmp_path)
    (tmp_path / "+probe-0.0-delete").mkdir()
    directory = opened(tmp_path)
    directory.scan(NOW_MS)
    create(directory, "t")
    with pytest.raises(UnusableNameError):
        create(directory, "t")
    await directory.close(clean=False)


@pytest.mark.parametrize("name", ["cleaner-offset-checkpoint", ".kafka_cleanshutdown"])
def test_directory_that_cannot_be_read_is_unlocked(name):
    device = SimDisk(0)
    disk = device.mount()
    LogDirectory.write_meta(disk, "/d", MetaProperties(1, "cluster", UNIQUE))
    disk.replace(f"/d/{name}", b"")
    device.fail("open", f"/d/{name}", error=errno.EMFILE)
    with pytest.raises(OSError, match="Too many open files"):
        LogDirectory.open(disk, "/d", node_id=1)
    LogDirectory.open(disk, "/d", node_id=1)


def test_unusable_name_on_a_full_disk_is_not_a_disk_failure() -> None:
    disk = SimDisk(0)
    disk.fail("mkdir", "/con-0", error=errno.EINVAL)
    disk.fail("mkdir", "/+probe", error=errno.ENOSPC)
    with pytest.raises(OSError, match="No space"):
        create_partition_directory(disk.mount(), "/con-0", UNIQUE)


async def test_missing_log_directory_is_not_blamed_on_the_name(tmp_path: Path) -> None:
    with pytest.raises(FileNotFoundError):
        create_partition_directory(LocalDisk(), f"{tmp_path}/unmounted/t-0", TOPIC_ID)
    assert not (tmp_path / "unmounted").exists()


async def test_flushed_log_start_offset_survives_a_crash(tmp_path: Path) -> None:
    formatted(tmp_path)
    directory = opened(tmp_path)
    for topic in ("kept", "other"):
        log = create(directory, topic)
        append(log, batch(10))
        log.advance_log_start(7)
    await directory.checkpoints.keep_log_starts([("kept", 0)])
    written = (tmp_path / "log-start-offset-checkpoint").stat().st_ino
    await directory.checkpoints.keep_log_starts([("kept", 0), ("other", 0)])
    assert (tmp_path / "log-start-offset-checkpoint").stat().st_ino == written, "it said both"
    await directory.close(clean=False)
    again = opened(tmp_path)
    assert reopen(again, "kept").log_start_offset == 7
    await again.close(clean=False)


async def test_recreated_log_does_not_inherit_the_old_start_offset(tmp_path: Path) -> None:
    """Otherwise, the new log's records would be treated as deleted after a crash."""
    formatted(tmp_path)
    directory = opened(tmp_path)
    log = create(directory, "again")
    append(log, batch(10))
    log.advance_log_start(7)
    await log.flush()
    await directory.checkpoints.write_recovery_points()
    await directory.checkpoints.keep_log_starts([("again", 0)])
    directory.schedule_delete("again", 0, UNIQUE, wall_ms=0, delay_ms=60_000)
    append(create(directory, "again"), batch(5))
    await directory.close(clean=False)
    again = opened(tmp_path)
    log = reopen(again, "again")
    assert (log.log_start_offset, log.log_end_offset) == (0, 5)
    await again.close(clean=False)


def simulated_directory(device: SimDisk) -> LogDirectory:
    LogDirectory.write_meta(device.mount(), "/d", MetaProperties(1, CLUSTER, UNIQUE))
    return LogDirectory.open(device.mount(), "/d", node_id=1)


@pytest.mark.parametrize(
    ("operation", "code"), [("rmdir", errno.ENOTEMPTY), ("unlink", errno.EBUSY)]
)
async def test_directory_that_is_in_use_is_removed_later(
    operation: str, code: int, caplog: pytest.LogCaptureFixture
) -> None:
    directory = simulated_directory(device := SimDisk(0))
    for topic in ("held", "other"):
        create(directory, topic)
        directory.schedule_delete(topic, 0, UNIQUE, wall_ms=NOW_MS, delay_ms=0)

    async def left_after_purge() -> list[str]:
        await directory.purge(NOW_MS)
        return [
            each.name.partition(".")[0] for each in directory.disk.scan("/d") if each.is_directory
        ]

    device.fail(operation, "/d/held", error=code, times=None)
    assert await left_after_purge() == await left_after_purge() == ["held-0"]
    device.heal()
    assert await left_after_purge() == []
    assert caplog.text.count("still in use") == 1


@pytest.mark.parametrize("is_cancelled", [False, True])
@pytest.mark.parametrize(("operation", "path"), [("fsync", "/d/t-0/0"), ("fsync_dir", "/d/t-0")])
async def test_flush_that_fails_during_the_shutdown_counts(
    operation: str, path: str, is_cancelled: bool
) -> None:
    directory = simulated_directory(device := SimDisk(0))
    log = create(directory, "t")
    append(log, batch(3))
    await log.flush()
    append(log, batch(3))
    log.roll(NOW_MS)
    device.fail(operation, path)
    is_file = operation == "fsync"
    flush = asyncio.create_task(log.flush() if is_file else directory.disk.fsync_dir(path))
    await yield_to_loop()
    if is_cancelled:
        flush.cancel()
    elif not is_file:  # The caller takes the directory offline.
        flush.add_done_callback(lambda _: setattr(directory, "failure", flush.exception()))
    # A periodic checkpoint may also still be under way.
    calls = directory.close(clean=True), directory.checkpoints.write_recovery_points(), flush
    error, *_ = await asyncio.gather(*calls, return_exceptions=True)
    assert isinstance(error, OSError)
    assert error.errno == errno.EIO
    again = LogDirectory.open(directory.disk, "/d", node_id=1)
    assert not again.was_clean
    assert again.checkpoints.offsets_of(("t", 0)).recovery_point <= 3


@pytest.mark.parametrize("is_corrupt", [False, True])
async def test_new_epoch_keeps_the_ends_and_times_of_markers(
    tmp_path: Path, is_corrupt: bool
) -> None:
    formatted(tmp_path)
    clean, flushed = tmp_path / CLEAN_SHUTDOWN, tmp_path / FLUSHED_SHUTDOWN
    clean.write_bytes(encode_clean_shutdown(7))
    flushed.write_bytes(b"?" if is_corrupt else encode_flushed_shutdown(7, {("seg", 0): 30}))
    for path in clean, flushed:
        os.utime(path, (1000, 1000))
    directory = opened(tmp_path)
    renew_markers(directory, 9)
    await directory.close(clean=False)
    assert clean.read_bytes() == encode_clean_shutdown(9)
    renewed = b"?" if is_corrupt else encode_flushed_shutdown(9, {("seg", 0): 30})
    assert flushed.read_bytes() == renewed
    assert clean.stat().st_mtime == flushed.stat().st_mtime == 1000

    directory = opened(tmp_path)
    directory.scan(0)
    renew_markers(directory, 11)
    await directory.close(clean=False)
    assert not clean.exists()
    assert not flushed.exists()
