"""The contract of `Disk`, tested on both the real and the simulated implementation."""

import asyncio
import errno
import os
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from inspect import isawaitable
from pathlib import Path
from typing import NamedTuple

import pytest
from harness.system_calls import failing, failing_slowly
from harness.waiting import eventually

from minikafka.runtime.disk import DataFile, Disk, FileRegion
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.tasks import yield_to_loop
from minikafka.sim.disk import SimDisk


class DiskRoot(NamedTuple):
    """A disk, an empty directory on it, and a block in which an operation fails with an errno."""

    disk: Disk
    root: str
    failing: Callable[[str, int], AbstractContextManager[None]]


@contextmanager
def failing_on(device: SimDisk, operation: str, code: int) -> Iterator[None]:
    device.fail(operation, error=code, times=None)
    try:
        yield
    finally:
        device.heal()


@pytest.fixture(params=["local", "simulated"])
def disk_root(request: pytest.FixtureRequest, tmp_path: Path, abandoned_files: None) -> DiskRoot:
    if request.param == "local":
        return DiskRoot(LocalDisk(), str(tmp_path), failing)
    device = SimDisk(1)
    disk, root = device.mount(), "/data/one"
    disk.mkdir(root, parents=True)
    return DiskRoot(disk, root, partial(failing_on, device))


# -- files ----------------------------------------------------------------------------------------


def test_appends_follow_each_other(disk_root: DiskRoot) -> None:
    file = disk_root.disk.open(f"{disk_root.root}/a")
    assert file.append((b"one",)) == 0
    assert file.append([b"two", bytearray(b"three"), memoryview(b"four")]) == 3
    assert file.append((b"",)) == 15
    assert file.size == 15
    assert file.pread(100, 3) == b"twothreefour"
    assert file.pread(4, 100) == b""
    assert disk_root.disk.read_bytes(f"{disk_root.root}/a") == b"onetwothreefour"


def test_second_handle_sees_the_writes_of_the_first(disk_root: DiskRoot) -> None:
    first = disk_root.disk.open(f"{disk_root.root}/a")
    first.append((b"12345",))
    second = disk_root.disk.open(f"{disk_root.root}/a", create=False)
    assert second.size == 5
    assert second.pread(5, 0) == b"12345"
    second.append((b"6",))
    assert first.pread(10, 0) == b"123456"


def test_missing_paths_raise_file_not_found(disk_root: DiskRoot) -> None:
    disk, path = disk_root.disk, f"{disk_root.root}/absent"
    for attempt in (
        lambda: disk.open(path, create=False),
        lambda: disk.open(f"{path}/inside"),
        lambda: disk.read_bytes(path),
        lambda: disk.stat(path),
        lambda: disk.listdir(path),
        lambda: disk.scan(path),
        lambda: disk.unlink(path),
        lambda: disk.rmdir(path),
        lambda: disk.rename(path, f"{path}2"),
        lambda: disk.mkdir(f"{path}/inside"),
        lambda: disk.fsync_dir_now(path),
        lambda: disk.replace(f"{path}/inside", b"x"),
    ):
        with pytest.raises(FileNotFoundError):
            attempt()
    assert not disk.exists(path)


def test_truncate_cuts_and_never_extends(disk_root: DiskRoot) -> None:
    file = disk_root.disk.open(f"{disk_root.root}/a")
    file.append((b"0123456789",))
    file.truncate(20)
    assert file.size == 10
    file.truncate(4)
    assert file.size == disk_root.disk.stat(f"{disk_root.root}/a").size == 4
    assert file.append((b"x",)) == 4
    assert file.pread(10, 0) == b"0123x"


def test_reserved_space_reads_as_zeros_until_written_or_trimmed(disk_root: DiskRoot) -> None:
    path = f"{disk_root.root}/a"
    file = disk_root.disk.open(path)
    file.append((b"12",))
    file.reserve(10)
    assert file.size == 2
    assert disk_root.disk.read_bytes(path) == b"12" + bytes(8)
    assert file.append((b"345",)) == 2
    assert disk_root.disk.read_bytes(path) == b"12345" + bytes(5)
    file.trim()
    assert disk_root.disk.read_bytes(path) == b"12345"
    assert disk_root.disk.open(path).size == 5


def test_closed_file_rejects_appends(disk_root: DiskRoot) -> None:
    file = disk_root.disk.open(f"{disk_root.root}/a")
    file.append((b"x",))
    file.close()
    file.close()
    with pytest.raises(OSError, match="closed"):
        file.append((b"y",))


def test_a_region_outlives_close_and_unlink(disk_root: DiskRoot) -> None:
    file = disk_root.disk.open(f"{disk_root.root}/a")
    file.append((b"0123456789",))
    region = file.region(2, 5)
    file.close()
    disk_root.disk.unlink(f"{disk_root.root}/a")
    assert (region.read(0, 100), region.read(3, 1), region.read(5, 1)) == (b"23456", b"5", b"")
    assert region.intact
    region.release()
    region.release()


def test_region_detects_truncation_of_its_file(disk_root: DiskRoot) -> None:
    file = disk_root.disk.open(f"{disk_root.root}/a")
    file.append((b"0123456789",))
    below, across = file.region(0, 4), file.region(2, 6)
    file.truncate(4)
    file.append((b"abcdef",))
    later = file.region(4, 6)
    assert (below.intact, across.intact, later.intact) == (True, False, True)
    for region in (below, across, later):
        region.release()


def test_an_open_file_follows_a_rename(disk_root: DiskRoot) -> None:
    file = disk_root.disk.open(f"{disk_root.root}/a")
    file.append((b"1",))
    disk_root.disk.rename(f"{disk_root.root}/a", f"{disk_root.root}/b")
    file.append((b"2",))
    assert disk_root.disk.read_bytes(f"{disk_root.root}/b") == b"12"


def test_reader_of_a_replaced_file_keeps_the_old_content(disk_root: DiskRoot) -> None:
    disk_root.disk.replace(f"{disk_root.root}/a", b"old")
    file = disk_root.disk.open(f"{disk_root.root}/a")
    region = file.region(0, 3)
    disk_root.disk.replace(f"{disk_root.root}/a", b"new, longer")
    assert region.read(0, 3) == b"old"
    region.release()
    assert disk_root.disk.read_bytes(f"{disk_root.root}/a") == b"new, longer"


# -- names ----------------------------------------------------------------------------------------


def test_names_are_listed_sorted_with_their_status(disk_root: DiskRoot) -> None:
    disk, root = disk_root.disk, disk_root.root
    disk.mkdir(f"{root}/b")
    for name, data in (("c", b"123"), ("a", b"1")):
        disk.open(f"{root}/{name}").append((data,))
    assert disk.listdir(root) == ["a", "b", "c"]
    found = disk.scan(root)
    assert [status.name for status in found] == ["a", "b", "c"]
    assert [status.is_directory for status in found] == [False, True, False]
    assert (found[0].size, found[2].size) == (1, 3)
    assert abs(found[0].modified_ms - disk.stat(f"{root}/c").modified_ms) < 60_000
    assert disk.stat(f"{root}/b").name == "b"


def test_directories_are_created_and_removed(disk_root: DiskRoot) -> None:
    disk, root = disk_root.disk, disk_root.root
    disk.mkdir(f"{root}/x/y/z", parents=True)
    disk.mkdir(f"{root}/x/y/z", parents=True)
    with pytest.raises(FileExistsError):
        disk.mkdir(f"{root}/x/y")
    with pytest.raises(OSError, match="not empty"):
        disk.rmdir(f"{root}/x/y")
    disk.rmdir(f"{root}/x/y/z")
    assert disk.listdir(f"{root}/x/y") == []


def test_files_and_directories_are_not_interchangeable(disk_root: DiskRoot) -> None:
    disk, root = disk_root.disk, disk_root.root
    disk.mkdir(f"{root}/directory")
    disk.open(f"{root}/file").append((b"x",))
    with pytest.raises(IsADirectoryError):
        disk.open(f"{root}/directory")
    with pytest.raises(NotADirectoryError):
        disk.listdir(f"{root}/file")
    with pytest.raises(IsADirectoryError):
        disk.rename(f"{root}/file", f"{root}/directory")
    with pytest.raises(NotADirectoryError):
        disk.rename(f"{root}/directory", f"{root}/file")
    with pytest.raises(FileExistsError):
        disk.mkdir(f"{root}/file")


def test_rename_replaces_a_file_and_moves_a_directory(disk_root: DiskRoot) -> None:
    disk, root = disk_root.disk, disk_root.root
    disk.open(f"{root}/a").append((b"a",))
    disk.open(f"{root}/b").append((b"b",))
    disk.rename(f"{root}/a", f"{root}/b")
    assert disk.listdir(root) == ["b"]
    assert disk.read_bytes(f"{root}/b") == b"a"
    disk.mkdir(f"{root}/from")
    disk.rename(f"{root}/b", f"{root}/from/b")
    disk.rename(f"{root}/from", f"{root}/to")
    assert disk.read_bytes(f"{root}/to/b") == b"a"
    assert not disk.exists(f"{root}/from")


def test_a_replacement_leaves_no_temporary_file(disk_root: DiskRoot) -> None:
    disk, root = disk_root.disk, disk_root.root
    disk.replace(f"{root}/a", b"x" * 10_000)
    disk.replace_atomically_now(f"{root}/a", b"y")
    assert disk.listdir(root) == ["a"]
    assert disk.read_bytes(f"{root}/a") == b"y"


def test_lock_is_exclusive(disk_root: DiskRoot) -> None:
    disk, path = disk_root.disk, f"{disk_root.root}/.lock"
    lock = disk.lock(path)
    with pytest.raises(BlockingIOError):
        disk.lock(path)
    lock.release()
    lock.release()
    disk.lock(path).release()
    assert disk.exists(path)


def test_free_and_total_space_are_reported(disk_root: DiskRoot) -> None:
    free, total = (
        disk_root.disk.free_space(disk_root.root),
        disk_root.disk.space(disk_root.root).total_bytes,
    )
    assert 0 < free <= total


# -- durability -----------------------------------------------------------------------------------


async def test_flushing_succeeds_and_changes_nothing(disk_root: DiskRoot) -> None:
    disk, root = disk_root.disk, disk_root.root
    file = disk.open(f"{root}/a")
    file.append((b"x",))
    await file.fsync()
    await disk.fsync_dir(root)
    disk.fsync_dir_now(root)
    await disk.sync_paths([f"{root}/a", f"{root}/gone"])
    assert disk.read_bytes(f"{root}/a") == b"x"


async def test_flush_succeeds_if_the_file_is_closed_or_unlinked_meanwhile(
    disk_root: DiskRoot,
) -> None:
    file = disk_root.disk.open(f"{disk_root.root}/a")
    file.append((b"x",))
    flushing = asyncio.ensure_future(file.fsync())
    await asyncio.sleep(0)
    file.close()
    disk_root.disk.unlink(f"{disk_root.root}/a")
    await flushing


async def test_work_is_done_in_the_order_of_the_calls(disk_root: DiskRoot) -> None:
    disk, path = disk_root.disk, f"{disk_root.root}/a"
    await asyncio.gather(*(disk.replace_atomically(path, b"%d" % n) for n in range(10)))
    assert disk.read_bytes(path) == b"9"


async def test_remove_deletes_trees_and_ignores_missing_paths(disk_root: DiskRoot) -> None:
    disk, root = disk_root.disk, disk_root.root
    disk.mkdir(f"{root}/tree/branch", parents=True)
    disk.open(f"{root}/tree/branch/leaf").append((b"x",))
    disk.open(f"{root}/stone").append((b"x",))
    await disk.remove([f"{root}/tree", f"{root}/gone", f"{root}/stone"])
    assert disk.listdir(root) == []


async def test_removal_runs_after_earlier_operations(disk_root: DiskRoot) -> None:
    disk, paths = disk_root.disk, [f"{disk_root.root}/{number}" for number in range(20)]
    await asyncio.gather(
        *(disk.replace_atomically(path, b"x") for path in paths), disk.remove(paths[-1:])
    )
    assert disk.listdir(disk_root.root) == sorted(map(str, range(19)))


async def test_a_cancelled_caller_does_not_stop_the_work(disk_root: DiskRoot) -> None:
    disk, path = disk_root.disk, f"{disk_root.root}/a"
    replacing = asyncio.ensure_future(disk.replace_atomically(path, b"whole"))
    await asyncio.sleep(0)
    replacing.cancel()
    await asyncio.wait((replacing,))
    disk.close()
    assert disk.read_bytes(path) == b"whole"


async def test_a_failure_reaches_the_caller(disk_root: DiskRoot) -> None:
    with pytest.raises(FileNotFoundError):
        await disk_root.disk.fsync_dir(f"{disk_root.root}/absent")
    with pytest.raises(FileNotFoundError):
        await disk_root.disk.replace_atomically(f"{disk_root.root}/absent/a", b"x")


# -- failing calls --------------------------------------------------------------------------------

Call = Callable[[Disk, DataFile, str], object]
CALLS: dict[str, Call] = {
    "scan: exists": lambda disk, file, root: disk.exists(file.path),
    "scan: exists of a missing file": lambda disk, file, root: disk.exists(f"{root}/new"),
    "scan: stat": lambda disk, file, root: disk.stat(file.path),
    "scan: listdir": lambda disk, file, root: disk.listdir(root),
    "scan: scan": lambda disk, file, root: disk.scan(root),
    "scan: space": lambda disk, file, root: disk.space(root),
    "scan: free_space": lambda disk, file, root: disk.free_space(root),
    "open: open": lambda disk, file, root: disk.open(file.path),
    "open: read_bytes": lambda disk, file, root: disk.read_bytes(file.path),
    "open: read_uncached": lambda disk, file, root: disk.read_uncached(file.path, 0, 3),
    "create: open": lambda disk, file, root: disk.open(f"{root}/new"),
    "create: lock": lambda disk, file, root: disk.lock(f"{root}/new"),
    "create: replace": lambda disk, file, root: disk.replace(file.path, b"new"),
    "pread: pread": lambda disk, file, root: file.pread(3, 0),
    "pread: region": lambda disk, file, root: FileRegion(file, 0, 3, 0).read(0, 3),
    "pread: read_bytes": lambda disk, file, root: disk.read_bytes(file.path),
    "pread: read_uncached": lambda disk, file, root: disk.read_uncached(file.path, 0, 3),
    "append: one buffer": lambda disk, file, root: file.append([b"new"]),
    "append: two buffers": lambda disk, file, root: file.append([b"new", b"er"]),
    "append: replace": lambda disk, file, root: disk.replace(file.path, b"new"),
    "append: atomically": lambda disk, file, root: disk.replace_atomically(file.path, b"new"),
    "truncate: truncate": lambda disk, file, root: file.truncate(1),
    "fsync: fsync": lambda disk, file, root: file.fsync(),
    "fsync: sync_paths": lambda disk, file, root: disk.sync_paths([file.path]),
    "fsync: sync_paths_now": lambda disk, file, root: disk.sync_paths_now([file.path]),
    "fsync: atomically": lambda disk, file, root: disk.replace_atomically_now(file.path, b"new"),
    "fsync_dir: fsync_dir": lambda disk, file, root: disk.fsync_dir(root),
    "fsync_dir: fsync_dir_now": lambda disk, file, root: disk.fsync_dir_now(root),
    "mkdir: mkdir": lambda disk, file, root: disk.mkdir(f"{root}/new"),
    "mkdir: parents": lambda disk, file, root: disk.mkdir(f"{root}/new/er", parents=True),
    "rmdir: rmdir": lambda disk, file, root: disk.rmdir(f"{root}/empty"),
    "rmdir: remove": lambda disk, file, root: disk.remove([f"{root}/empty"]),
    "rename: rename": lambda disk, file, root: disk.rename(file.path, f"{root}/new"),
    "rename: replace": lambda disk, file, root: disk.replace(file.path, b"new"),
    "unlink: unlink": lambda disk, file, root: disk.unlink(file.path),
    "unlink: remove": lambda disk, file, root: disk.remove([file.path]),
}
"""Each key starts with the operation that fails."""


@pytest.mark.parametrize("code", [errno.EIO, errno.ENOSPC, errno.ESTALE], ids=errno.errorcode.get)
@pytest.mark.parametrize("name", CALLS)
async def test_failed_call_names_a_file_and_changes_nothing(
    disk_root: DiskRoot, name: str, code: int
) -> None:
    async def call() -> None:
        if isawaitable(result := CALLS[name](disk, file, root)):
            await result

    disk, root = disk_root.disk, disk_root.root
    disk.mkdir(f"{root}/empty")
    file = disk.open(f"{root}/a")
    file.append([b"old"])
    with (
        disk_root.failing(name.partition(":")[0], code),
        pytest.raises(OSError, match=os.strerror(code)) as raised,
    ):
        await call()
    assert raised.value.errno == code
    assert raised.value.filename.startswith(root)
    assert set(disk.listdir(root)) - {"a.tmp"} == {"a", "empty"}
    assert (file.size, disk.read_bytes(file.path)) == (3, b"old")
    assert file.append([b"er"]) == 3
    disk.close()


@pytest.mark.parametrize(
    "name", ["x" * 5000, "null\0", "file/below"], ids=["long", "null", "below"]
)
def test_name_that_no_file_can_have_is_absent(disk_root: DiskRoot, name: str) -> None:
    disk_root.disk.open(f"{disk_root.root}/file")
    assert not disk_root.disk.exists(f"{disk_root.root}/{name}")


async def test_prefetch_leaves_an_error_to_the_read(disk_root: DiskRoot) -> None:
    file = disk_root.disk.open(f"{disk_root.root}/a")
    file.append([b"data"])
    with disk_root.failing("pread", errno.EIO):
        await file.prefetch(0, 4)
    await disk_root.disk.prefetch(f"{disk_root.root}/absent", 0, 4)
    disk_root.disk.close()


@pytest.mark.parametrize("by_path", [False, True])
async def test_error_of_a_cancelled_flush_is_not_lost(disk_root: DiskRoot, by_path: bool) -> None:
    disk, root = disk_root.disk, disk_root.root
    disk.mkdir(f"{root}/log")
    path = f"{root}/log/a"
    file = disk.open(path)
    file.append((b"lost",))
    flush = partial(disk.sync_paths, [path]) if by_path else file.fsync
    if isinstance(disk, LocalDisk):
        with failing_slowly(errno.EIO) as has_begun:
            cancelled = asyncio.create_task(flush())
            await eventually(has_begun.is_set)
            cancelled.cancel()
            await asyncio.wait([cancelled])
    else:
        with disk_root.failing("fsync", errno.EIO):
            cancelled = asyncio.create_task(flush())
            await yield_to_loop()
            cancelled.cancel()
            await disk.sync_paths([])
    assert cancelled.cancelled()
    for again in (file.fsync, partial(disk.sync_paths, [path])):
        with pytest.raises(OSError, match="written data may be lost"):
            await again()
    disk.require_no_lost_write(f"{root}/lo")
    file.close()
    disk.rename(f"{root}/log", f"{root}/moved")
    with pytest.raises(OSError, match="written data may be lost"):
        disk.require_no_lost_write(f"{root}/moved")


def test_shrinking_keeps_the_time_that_was_set(disk_root: DiskRoot) -> None:
    path = f"{disk_root.root}/a"
    file = disk_root.disk.open(path)
    file.append((b"12",))
    file.reserve(10)
    file.set_modified(1_600_000_000_000)
    file.trim()
    status = disk_root.disk.stat(path)
    assert (status.size, status.modified_ms) == (2, 1_600_000_000_000)
    file.truncate(1)
    status = disk_root.disk.stat(path)
    assert (status.size, status.modified_ms) == (1, 1_600_000_000_000)
