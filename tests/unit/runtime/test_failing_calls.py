"""Tests the faults that only the real disk has: short transfers, and hints that cannot start.

The errors that both disks share are in `conformance/test_disk_behaviour.py`.
"""

import asyncio
import ctypes
import errno
import logging
import mmap
import os
import sys
from contextlib import closing, nullcontext
from types import SimpleNamespace

import pytest
from harness.system_calls import failing, failing_stat, refusing, without_new_threads

from minikafka.runtime import system
from minikafka.runtime.disk import (
    absence,
    calls,
    local_disk,
    local_file,
    page_cache,
    preallocation,
    writeback,
)
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.disk.write_backlog import BUSY_BYTES, CHUNK_BYTES
from minikafka.runtime.line_writer import LineWriter

linux_only = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has this call")
DATA = bytes(range(256)) * 100


@pytest.fixture
def disk(monkeypatch):
    monkeypatch.setattr(writeback, "dirty_limit_bytes", lambda device: 0)
    with closing(LocalDisk()) as disk:
        yield disk


@pytest.fixture
def file(disk, tmp_path):
    with closing(disk.open(f"{tmp_path}/log")) as file:
        yield file


# -- absence and the end of a file ----------------------------------------------------------------


def test_short_reads_are_continued(file, monkeypatch):
    file.append([DATA])
    monkeypatch.setattr(local_file, "pread", lambda fd, size, at: os.pread(fd, min(size, 999), at))
    assert file.pread(10_000, 7) == DATA[7:10_007]
    assert file.pread(100_000, 7) == DATA[7:]


@linux_only
@pytest.mark.parametrize("most_bytes", [512, 1000, mmap.PAGESIZE])
async def test_short_direct_reads_are_continued(disk, file, monkeypatch, most_bytes):
    file.append([DATA])
    read = page_cache._read_aligned
    monkeypatch.setattr(page_cache, "_read_aligned", lambda *each: read(*each)[:most_bytes])
    monkeypatch.setattr(page_cache, "pread", lambda fd, size, at: os.pread(fd, min(size, 999), at))
    assert await disk.read_uncached(file.path, 3000, 10_000) == DATA[3000:13_000]
    assert await disk.read_uncached(file.path, 3000, 100_000) == DATA[3000:]


@pytest.mark.parametrize("code", [errno.EINVAL, errno.EILSEQ, errno.ENAMETOOLONG, errno.EBADF])
def test_rejected_name_is_absent_unless_its_directory_lists_it(disk, file, code):
    with failing_stat("log", code):
        assert not disk.exists(f"{file.path}-other-log")
        with pytest.raises(OSError, match=os.strerror(code)):
            disk.exists(file.path)


def test_rejected_name_of_a_device_is_absent(disk, file, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with monkeypatch.context() as patch, failing_stat("con.x-0", errno.EINVAL):
        patch.setattr(os.path, "abspath", lambda path: "/")  # Windows returns the device's root.
        found = [disk.exists(f"{tmp_path}/con.x-0"), disk.exists("con.x-0")]
    assert found == [False, False]


def test_scan_skips_only_an_entry_that_is_gone(disk, file, tmp_path, monkeypatch):
    with failing_stat("log", errno.ENOENT), pytest.raises(FileNotFoundError):
        disk.scan(str(tmp_path))
    with monkeypatch.context() as patch:
        patch.setattr(os, "stat", lambda path: os.unlink(path) or os.lstat(path))
        assert disk.scan(str(tmp_path)) == []


async def test_removal_does_not_follow_a_link_that_cannot_be_examined(disk, file, tmp_path):
    (tmp_path / "link").symlink_to(tmp_path)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "lstat", refusing(errno.EIO))
        with pytest.raises(OSError, match="link"):
            await disk.remove([f"{tmp_path}/link"])
    assert disk.exists(file.path)


def test_lock_that_the_file_system_refuses_names_its_file(disk, tmp_path, monkeypatch):
    monkeypatch.setattr(local_disk, "lock_file", refusing(errno.ENOLCK))
    with pytest.raises(OSError, match=r"\.lock"):
        disk.lock(f"{tmp_path}/.lock")


# -- lost writes ----------------------------------------------------------------------------------


def test_partial_write_that_cannot_be_removed_is_no_shortage(file):
    with (
        failing("append", errno.ENOSPC),
        failing("truncate", errno.ENOSPC),
        pytest.raises(OSError, match="partial write") as raised,
    ):
        file.append([DATA])
    assert raised.value.errno == errno.EIO


def fail_next_close(monkeypatch):
    """Report a lost write as NFS does when a quota is exceeded."""

    def close_and_fail(fd):
        monkeypatch.setattr(os, "close", close)
        close(fd)
        refusing(errno.EDQUOT)()

    close = os.close
    monkeypatch.setattr(os, "close", close_and_fail)


async def test_error_of_an_evicted_descriptor_reaches_its_own_file(tmp_path, monkeypatch):
    with closing(LocalDisk(open_files_max=1)) as disk, closing(disk.open(f"{tmp_path}/a")) as file:
        fail_next_close(monkeypatch)
        disk.open(f"{tmp_path}/b").close()
        with pytest.raises(OSError, match="may be lost") as raised:
            await file.fsync()
    assert (raised.value.errno, raised.value.filename) == (errno.EIO, file.path)


@pytest.mark.parametrize("is_being_sent", [False, True])
async def test_error_of_a_close_fails_the_next_flush(disk, file, monkeypatch, is_being_sent):
    file.append([DATA])
    region = file.region(0, 1)
    fail_next_close(monkeypatch)
    for finish in (file.close, region.release) if is_being_sent else (region.release, file.close):
        finish()
    with pytest.raises(OSError, match="may be lost") as raised:
        await disk.sync_paths([file.path])
    assert raised.value.errno == errno.EIO


@pytest.mark.parametrize(("source", "target"), [("a/log", "b/log"), ("a", "b")])
async def test_lost_write_follows_its_file_in_a_rename(disk, tmp_path, monkeypatch, source, target):
    for name in "ab":
        disk.mkdir(f"{tmp_path}/{name}")
    with closing(disk.open(f"{tmp_path}/a/log")):
        fail_next_close(monkeypatch)
    disk.rename(f"{tmp_path}/{source}", f"{tmp_path}/{target}")
    await disk.sync_paths([f"{tmp_path}/a/log"])
    with pytest.raises(OSError, match="may be lost"):
        await disk.sync_paths([f"{tmp_path}/b/log"])


def fail_sync_file_range(monkeypatch, code):
    def sync_file_range(*_):
        ctypes.set_errno(code)
        return -1

    monkeypatch.setattr(writeback, "_LIBC", SimpleNamespace(sync_file_range=sync_file_range))


@linux_only
@pytest.mark.parametrize("code", [errno.ENOSPC, errno.EDQUOT, errno.EIO, errno.EACCES])
async def test_failed_background_write_is_no_shortage(file, monkeypatch, code):
    fail_sync_file_range(monkeypatch, code)
    file.append([bytes(BUSY_BYTES)])
    await file.write_delay("heavy", BUSY_BYTES)()
    with pytest.raises(OSError, match=os.strerror(code)) as raised:
        file.append([b"more"])
    assert (raised.value.errno, file.size) == (errno.EIO, BUSY_BYTES)


# -- hints ----------------------------------------------------------------------------------------


async def write_heavily(file, caplog):
    """Check that a heavy writer's appends succeed, and return the messages that were logged."""
    for number in range(BUSY_BYTES // CHUNK_BYTES + 1):
        assert file.append([bytes(CHUNK_BYTES)]) == number * CHUNK_BYTES
        if wait := file.write_delay("heavy", CHUNK_BYTES):
            await wait()
    assert file.append([b"last"]) == os.stat(file.path).st_size - 4
    return caplog.messages


@linux_only
async def test_appends_succeed_while_no_thread_can_start(file, caplog, monkeypatch):
    written = []
    monkeypatch.setattr(local_file, "preallocate", lambda fd, end: 0)
    monkeypatch.setattr(writeback, "write_out", lambda path, end, flags: written.append(end))
    with without_new_threads():
        [message] = await write_heavily(file, caplog)
    assert "without early writeback" in message
    file.append([bytes(BUSY_BYTES)])
    await file.write_delay("heavy", BUSY_BYTES)()
    assert written[-1] == file.size, "early writeback resumes when a thread can start"


@linux_only
@pytest.mark.parametrize("error", [ImportError, MemoryError, OSError, RuntimeError])
async def test_appends_succeed_whatever_a_hint_raises(file, caplog, monkeypatch, error):
    def fail(*_):
        raise error

    monkeypatch.setattr(writeback, "dirty_limit_bytes", fail)
    monkeypatch.setattr(preallocation, "_usable_bytes", fail)
    early_writeback, preallocating = await write_heavily(file, caplog)
    assert "without early writeback" in early_writeback
    assert "without preallocation" in preallocating


@linux_only
async def test_appends_succeed_without_ctypes(file, caplog, monkeypatch):
    monkeypatch.setitem(sys.modules, "ctypes", None)
    monkeypatch.delitem(sys.modules, writeback.__name__)
    monkeypatch.setattr(preallocation, "_usable_bytes", lambda fd: 1 << 40)
    preallocation._fallocate.cache_clear()
    assert ["ctypes" in each for each in await write_heavily(file, caplog)] == [True, True]


@linux_only
async def test_appends_succeed_if_early_writes_are_refused(file, caplog, monkeypatch):
    monkeypatch.setattr(local_file, "preallocate", lambda fd, end: 0)
    fail_sync_file_range(monkeypatch, errno.ENOSYS)
    monkeypatch.setattr(writeback, "sync_data", refusing(errno.EINVAL))
    file.append([bytes(BUSY_BYTES)])
    await file.write_delay("heavy", BUSY_BYTES)()
    assert file.append([b"more"]) == BUSY_BYTES
    assert ["without early writeback" in each for each in caplog.messages] == [True]


@linux_only
def test_preallocation_takes_offsets_beyond_32_bits(file):
    try:
        preallocation._fallocate()(file.fileno(), 1, 5 << 30, mmap.PAGESIZE)
    except OSError as error:
        if error.errno != errno.EOPNOTSUPP:
            raise
        pytest.skip("the file system cannot preallocate")
    assert os.stat(file.path).st_blocks


async def test_work_without_a_thread_runs_once_and_in_order(disk, tmp_path, caplog):
    paths = [f"{tmp_path}/{number}" for number in range(100)]
    with without_new_threads():
        await asyncio.gather(*(disk.replace_atomically(paths[0], b"%d" % n) for n in range(3)))
        assert await disk.read_uncached(paths[0], 0, 9) == b"2"
        await disk.remove(paths[:1])
    disk.replace(paths[0], b"new")
    await disk.remove(paths[1:])
    assert disk.read_bytes(paths[0]) == b"new"
    assert len(caplog.messages) == len(set(caplog.messages)) >= 2


async def test_many_files_are_flushed_without_threads(disk, tmp_path, monkeypatch):
    paths, flushed = [f"{tmp_path}/{number}" for number in range(100)], []
    monkeypatch.setattr(local_disk, "start_syncing_everything", lambda: None)
    monkeypatch.setattr(local_disk, "sync_if_exists", flushed.append)
    with without_new_threads():
        await disk.sync_paths(paths)
        assert sorted(flushed) == sorted([*paths, str(tmp_path)])
        monkeypatch.setattr(local_disk, "sync_if_exists", refusing(errno.EIO))
        with pytest.raises(OSError, match=str(tmp_path)):
            await disk.sync_paths(paths)


def test_log_lines_reach_a_pipe_without_a_thread():
    readable, writable = os.pipe()
    with open(readable, "rb") as source, open(writable, "wb"), without_new_threads():
        assert LineWriter(writable).write(b"line\n")
        assert source.readline() == b"line\n"


@linux_only
def test_memory_is_usable_if_the_kernel_refuses_advice(monkeypatch, caplog):
    caplog.set_level(logging.INFO)
    system.posix._log_refusal_once.cache_clear()
    # The kernel answers unknown advice with EINVAL, as it answers these without huge pages.
    monkeypatch.setattr(mmap, "MADV_NOHUGEPAGE", 9999, raising=False)
    monkeypatch.setattr(mmap, "MADV_DONTNEED", 9999)
    for _ in range(2):
        with system.map_memory(mmap.PAGESIZE) as mapping:
            mapping[:4] = b"data"
            system.release_pages(mapping)
    assert len(caplog.messages) == 2


@pytest.mark.parametrize("method", ["exists", "read_bytes", "unlink", "listdir"])
@pytest.mark.parametrize("winerror", [2, 53, 67])
def test_a_lost_windows_share_is_not_a_missing_file(tmp_path, monkeypatch, method, winerror):
    def stat(path):
        error = FileNotFoundError(errno.ENOENT, "not found", path)
        error.winerror = winerror
        raise error

    monkeypatch.setattr(calls, "sys", SimpleNamespace(platform="win32"))
    monkeypatch.setattr(absence, "os", SimpleNamespace(stat=stat, path=os.path, fspath=os.fspath))
    with closing(LocalDisk()) as disk:
        try:
            outcome = getattr(disk, method)(f"{tmp_path}/file")
        except OSError as error:
            outcome = error.errno
        assert disk.calls.on_loop is None
    for tolerant in (local_file.sync_if_exists, lambda path: local_disk.remove_paths((path,))):
        with nullcontext() if winerror == 2 else pytest.raises(OSError, match=r"Errno 5\]"):
            tolerant(f"{tmp_path}/file")
    absent = False if method == "exists" else errno.ENOENT
    assert outcome == (absent if winerror == 2 else errno.EIO)
