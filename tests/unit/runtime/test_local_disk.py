"""Tests `LocalDisk`: appends, file regions, the descriptor cache and atomic replacement."""

import asyncio
import errno
import os
import resource
import sys
import threading
from pathlib import Path

import pytest
from harness.waiting import eventually

from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.disk.write_errors import confirm_all_writes


def open_descriptors() -> int:
    return sum(1 for _ in Path("/dev/fd").iterdir())


pytestmark = pytest.mark.usefixtures("abandoned_files")


@pytest.fixture
def disk() -> LocalDisk:
    return LocalDisk()


def test_appends_follow_each_other_and_return_their_position(
    disk: LocalDisk, tmp_path: Path
) -> None:
    file = disk.open(f"{tmp_path}/data")
    assert file.append((b"one",)) == 0
    assert file.append([b"two", bytearray(b"three"), memoryview(b"four")]) == 3
    assert file.size == 15
    assert file.pread(100, 3) == b"twothreefour"
    assert (tmp_path / "data").read_bytes() == b"onetwothreefour"


def test_more_buffers_than_one_system_call_takes(disk: LocalDisk, tmp_path: Path) -> None:
    file = disk.open(f"{tmp_path}/data")
    file.append([b"ab"] * 3000)
    assert file.size == 6000
    assert (tmp_path / "data").read_bytes() == b"ab" * 3000


def test_a_missing_file_is_opened_only_to_create_it(disk: LocalDisk, tmp_path: Path) -> None:
    with pytest.raises(FileNotFoundError):
        disk.open(f"{tmp_path}/data", create=False)
    (tmp_path / "data").write_bytes(b"12345")
    assert disk.open(f"{tmp_path}/data", create=False).size == 5


@pytest.mark.parametrize("parts", [1, 3])
def test_a_write_that_does_not_fit_leaves_the_file_as_it_was(
    disk: LocalDisk, tmp_path: Path, parts: int
) -> None:
    file = disk.open(f"{tmp_path}/data")
    file.append((b"x" * 4000,))
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (5000, hard))
    try:
        with pytest.raises(OSError, match="large") as raised:
            file.append([b"y" * (3000 // parts)] * parts)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    assert raised.value.errno == errno.EFBIG
    assert file.size == 4000
    assert (tmp_path / "data").stat().st_size == 4000
    assert file.append((b"z",)) == 4000


def test_a_region_reads_inside_its_bounds(disk: LocalDisk, tmp_path: Path) -> None:
    file = disk.open(f"{tmp_path}/data")
    file.append((b"0123456789",))
    region = file.region(2, 5)
    assert region.read(0, 100) == b"23456"
    assert region.read(3, 1) == b"5"
    assert region.read(5, 1) == b""
    assert region.intact
    region.release()
    region.release()
    assert not file.is_pinned


def test_a_region_survives_close_and_unlink(disk: LocalDisk, tmp_path: Path) -> None:
    file = disk.open(f"{tmp_path}/data")
    file.append((b"0123456789",))
    first, second = file.region(0, 4), file.region(4, 4)
    descriptor = file.fileno()
    file.close()
    disk.unlink(f"{tmp_path}/data")
    assert first.read(0, 4) == b"0123"
    first.release()
    assert second.read(0, 4) == b"4567"
    assert second.file.fileno() == descriptor
    second.release()
    with pytest.raises(OSError, match="descriptor"):
        os.fstat(descriptor)
    with pytest.raises(OSError, match="closed"):
        file.append((b"more",))


def test_truncation_below_a_region_is_noticed_even_after_new_appends(
    disk: LocalDisk, tmp_path: Path
) -> None:
    file = disk.open(f"{tmp_path}/data")
    file.append((b"0123456789",))
    below, across = file.region(0, 4), file.region(2, 6)
    file.truncate(4)
    file.append((b"abcdef",))
    later = file.region(4, 6)
    assert below.intact
    assert not across.intact
    assert later.intact
    for region in (below, across, later):
        region.release()
    again = file.region(0, 10)
    assert again.intact
    assert again.read(0, 10) == b"0123abcdef"
    again.release()


def test_truncate_never_extends(disk: LocalDisk, tmp_path: Path) -> None:
    file = disk.open(f"{tmp_path}/data")
    file.append((b"0123",))
    file.truncate(100)
    assert file.size == 4
    assert (tmp_path / "data").stat().st_size == 4


def test_descriptors_stay_below_the_limit_and_are_reopened(tmp_path: Path) -> None:
    disk = LocalDisk(open_files_max=4)
    before = open_descriptors()
    files = [disk.open(f"{tmp_path}/{number}") for number in range(20)]
    for number, file in enumerate(files):
        file.append((b"%d" % number,))
    assert open_descriptors() <= before + 4
    assert [file.pread(10, 0) for file in files] == [b"%d" % number for number in range(20)]
    assert open_descriptors() <= before + 4
    for file in files:
        file.close()
    assert open_descriptors() == before


def test_a_pinned_file_keeps_its_descriptor_whatever_the_limit(tmp_path: Path) -> None:
    disk = LocalDisk(open_files_max=2)
    pinned = disk.open(f"{tmp_path}/pinned")
    pinned.append((b"stay",))
    region = pinned.region(0, 4)
    descriptor = pinned.fileno()
    others = [disk.open(f"{tmp_path}/{number}") for number in range(10)]
    for other in others:
        other.append((b"x",))
    assert pinned.fileno() == descriptor
    Path(pinned.path).unlink()
    assert region.read(0, 4) == b"stay"
    region.release()


async def test_fsync_returns_and_the_file_can_be_closed_meanwhile(
    disk: LocalDisk, tmp_path: Path
) -> None:
    file = disk.open(f"{tmp_path}/data")
    file.append((b"x" * 100_000,))
    flushing = file.fsync()
    file.append((b"y",))
    await flushing
    await disk.fsync_dir(str(tmp_path))
    assert not file.is_pinned


async def test_replace_is_atomic_and_leaves_no_temporary_file(
    disk: LocalDisk, tmp_path: Path
) -> None:
    path = f"{tmp_path}/checkpoint"
    disk.replace(path, b"first")
    for replace in (disk.replace, disk.replace_atomically_now, disk.replace_atomically):
        # A second name for the old file would show a write in place, which a crash could tear.
        old, new = disk.read_bytes(path), replace.__name__.encode()
        os.link(path, link := tmp_path / "old")
        if replacing := replace(path, new):
            await replacing
        assert (disk.read_bytes(path), link.read_bytes()) == (new, old)
        link.unlink()
        assert disk.listdir(str(tmp_path)) == ["checkpoint"]


async def test_remove_deletes_trees_and_skips_missing_paths(
    disk: LocalDisk, tmp_path: Path
) -> None:
    (tmp_path / "tree" / "deep").mkdir(parents=True)
    (tmp_path / "tree" / "deep" / "file").write_bytes(b"x")
    (tmp_path / "file").write_bytes(b"x")
    (tmp_path / "elsewhere").mkdir()
    (tmp_path / "elsewhere" / "kept").write_bytes(b"x")
    (tmp_path / "tree" / "link").symlink_to(tmp_path / "elsewhere")
    await disk.remove([f"{tmp_path}/tree", f"{tmp_path}/gone", f"{tmp_path}/file"])
    assert disk.listdir(str(tmp_path)) == ["elsewhere"]
    assert disk.listdir(f"{tmp_path}/elsewhere") == ["kept"]


async def test_a_flush_does_not_wait_for_a_removal(
    disk: LocalDisk, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "large").write_bytes(b"x")
    loop, unlink = asyncio.get_running_loop(), os.unlink
    has_begun, may_end = asyncio.Event(), threading.Event()

    def slow_unlink(path: str) -> None:
        loop.call_soon_threadsafe(has_begun.set)
        may_end.wait(30)
        unlink(path)

    monkeypatch.setattr(os, "unlink", slow_unlink)
    removal = asyncio.ensure_future(disk.remove([f"{tmp_path}/large"]))
    await has_begun.wait()
    await disk.replace_atomically(f"{tmp_path}/checkpoint", b"1")
    names_meanwhile = disk.listdir(str(tmp_path))
    may_end.set()
    await removal
    assert names_meanwhile == ["checkpoint", "large"]
    assert disk.listdir(str(tmp_path)) == ["checkpoint"]


async def test_sync_paths_handles_many_paths_and_skips_missing_ones(
    disk: LocalDisk, tmp_path: Path
) -> None:
    paths = []
    for number in range(100):
        (tmp_path / str(number)).write_bytes(b"x")
        paths.append(f"{tmp_path}/{number}")
    await disk.sync_paths([*paths, f"{tmp_path}/gone"])
    assert len(disk.listdir(str(tmp_path))) == 100


async def test_many_files_are_flushed_singly_unless_a_lock_confirms_their_writes(
    disk: LocalDisk, tmp_path: Path
) -> None:
    # This link cannot be opened, so an error shows that each file was flushed.
    (tmp_path / "loop").symlink_to("loop")
    paths = [f"{tmp_path}/gone"] * 99 + [f"{tmp_path}/loop"]

    async def assert_flushed_singly(paths: list[str]) -> None:
        with pytest.raises(OSError, match="symbolic links"):
            await disk.sync_paths(paths)

    await assert_flushed_singly(paths)
    lock = disk.lock(f"{tmp_path}/.lock")
    await assert_flushed_singly([*paths, "/dev/gone"])  # This is another file system.
    with (tmp_path / ".lock").open() as file:
        if confirm_all_writes(file.fileno()):
            await disk.sync_paths(paths)
    lock.release()
    await assert_flushed_singly(paths)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has syncfs")
def test_writes_are_not_confirmed_if_only_fsync_fails(tmp_path: Path) -> None:
    # A named pipe passes syncfs and fails fsync, like a file on an old ext4 that was shut down.
    os.mkfifo(tmp_path / "pipe")
    with (tmp_path / "pipe").open("r+b", buffering=0) as pipe:
        assert not confirm_all_writes(pipe.fileno())


def test_empty_data_creates_or_replaces_a_file(disk: LocalDisk, tmp_path: Path) -> None:
    index = tmp_path / "index"
    for data in (b"", b"entries"):
        disk.replace(str(index), data)
        assert index.read_bytes() == data
    os.link(index, tmp_path / "backup")
    disk.replace(str(index), b"")
    assert (index.read_bytes(), (tmp_path / "backup").read_bytes()) == (b"", b"entries")


def test_lock_is_exclusive(disk: LocalDisk, tmp_path: Path) -> None:
    lock = disk.lock(f"{tmp_path}/.lock")
    with pytest.raises(BlockingIOError):
        disk.lock(f"{tmp_path}/.lock")
    lock.release()
    disk.lock(f"{tmp_path}/.lock").release()


def test_names_come_sorted_with_their_status(disk: LocalDisk, tmp_path: Path) -> None:
    (tmp_path / "b").write_bytes(b"12")
    disk.mkdir(f"{tmp_path}/a")
    disk.mkdir(f"{tmp_path}/c/d", parents=True)
    found = [(status.name, status.is_directory) for status in disk.scan(str(tmp_path))]
    assert found == [("a", True), ("b", False), ("c", True)]
    assert disk.stat(f"{tmp_path}/b").size == 2
    assert disk.stat(f"{tmp_path}/b").modified_ms > 1_600_000_000_000
    disk.rename(f"{tmp_path}/c", f"{tmp_path}/e")
    disk.rmdir(f"{tmp_path}/e/d")
    assert disk.listdir(str(tmp_path)) == ["a", "b", "e"]
    assert disk.exists(f"{tmp_path}/a")
    assert not disk.exists(f"{tmp_path}/c")
    assert disk.free_space(str(tmp_path)) > 0


def test_growing_file_is_preallocated_until_it_is_trimmed(disk: LocalDisk, tmp_path: Path) -> None:
    path = tmp_path / "log"
    file = disk.open(str(path))
    while file.size < 20 << 20:
        file.append((bytes(1 << 20),))
    assert path.stat().st_size == file.size
    if allocated(path) <= file.size + 4096:
        pytest.skip("this file system reserves nothing")
    assert allocated(path) <= file.size * 5 // 4
    file.trim()
    assert path.stat().st_size == file.size
    assert allocated(path) <= file.size + 4096
    file.append((b"behind",))
    assert allocated(path) > file.size + 4096
    file.truncate(10 << 20)
    assert allocated(path) <= (10 << 20) + 4096


def allocated(path: Path) -> int:
    """Return the number of bytes allocated to the file on disk."""
    return path.stat().st_blocks * 512


async def test_waiting_replacement_does_not_overwrite_a_later_one(tmp_path: Path) -> None:
    disk, path, is_replaced = LocalDisk(), str(tmp_path / "checkpoint"), threading.Event()

    async def overtake() -> None:
        disk.replace_atomically_now(path, b"new")
        is_replaced.set()

    busy = disk.in_thread(is_replaced.wait, 20)
    await asyncio.gather(busy, disk.replace_atomically(path, b"old"), overtake())
    assert disk.read_bytes(path) == b"new"
    await disk.replace_atomically(path, b"newer")
    assert disk.read_bytes(path) == b"newer"
    disk.close()


async def test_cancelled_flush_keeps_its_descriptor_until_the_worker_has_finished(
    disk: LocalDisk, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    has_begun, may_continue, flushed = threading.Event(), threading.Event(), []

    def delayed(fd: int) -> None:
        has_begun.set()
        may_continue.wait(20)
        flushed.append(os.pread(fd, 10, 0))

    monkeypatch.setattr("minikafka.runtime.disk.local_file.sync_data", delayed)
    file = disk.open(f"{tmp_path}/first")
    file.append((b"first",))
    flush = asyncio.create_task(file.fsync())
    await eventually(has_begun.is_set)
    flush.cancel()
    await asyncio.wait([flush])
    file.close()
    disk.open(f"{tmp_path}/second").append((b"second",))
    count = open_descriptors()
    may_continue.set()
    await eventually(lambda: open_descriptors() == count - 1)
    assert flushed == [b"first"]
    disk.close()
