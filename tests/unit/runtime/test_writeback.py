"""Tests that only the writers that outrun a device wait for it."""

import asyncio
import errno
import os
import sys
import threading
from contextlib import closing

import pytest

from minikafka.runtime.disk import writeback
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.disk.write_backlog import BUSY_BYTES, CHUNK_BYTES, FULL_BYTES, WriteBacklog

MB = 1 << 20
linux_only = pytest.mark.skipif(sys.platform != "linux", reason="needs sync_file_range")


def written_until_delayed(backlog, writer, size):
    for total in range(size, 2000 * MB, size):
        backlog.add(f"file of {writer}", total, size)
        if backlog.must_wait(writer, size):
            return total
    raise AssertionError("the writer was never delayed")


def test_heavy_writer_waits_but_a_light_one_does_not():
    backlog = WriteBacklog(0)
    assert written_until_delayed(backlog, 1, MB) == BUSY_BYTES
    for _ in range(50):
        assert not backlog.must_wait(2, 100_000)
        backlog.chunk_written()
        assert written_until_delayed(backlog, 1, MB) == CHUNK_BYTES


def test_crowd_of_light_writers_cannot_exceed_the_limit():
    backlog = WriteBacklog(0)
    total = sum(written_until_delayed(backlog, writer, 4096) for writer in range(2000))
    assert total <= FULL_BYTES + 2000 * 4096


def test_burst_that_fits_into_the_page_cache_is_left_to_the_kernel():
    backlog = WriteBacklog(4000 * MB)
    backlog.add("burst", 900 * MB, 900 * MB)
    assert backlog.next_chunks() == []
    assert 50 * MB < written_until_delayed(backlog, 1, MB) <= 100 * MB
    assert backlog.next_chunks()[0].ends == {"burst": 900 * MB}


@linux_only
def test_lowest_limit_of_machine_control_group_and_device_applies(tmp_path):
    for path, text, expected in [
        ("proc/self/cgroup", "0::/pods/kafka\n", 0),
        ("sys/fs/cgroup/pods/kafka/memory.max", "max\n", 0),
        ("proc/vmstat", "nr_dirty 1\nnr_dirty_threshold 9\n", 9 * os.sysconf("SC_PAGE_SIZE")),
        ("sys/fs/cgroup/pods/memory.max", "5000\n", 1000),
        ("sys/class/bdi/7:1/max_bytes", "300\n", 300),
    ]:
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)
        assert writeback.dirty_limit_bytes(os.makedev(7, 1), tmp_path) == expected


@pytest.fixture
def disk(monkeypatch):
    monkeypatch.setattr(writeback, "dirty_limit_bytes", lambda device: 0)
    with closing(LocalDisk()) as disk:
        yield disk


def fill(file):
    for _ in range(BUSY_BYTES // CHUNK_BYTES):
        file.append([bytes(CHUNK_BYTES)])


@linux_only
async def test_all_waiting_writers_continue_when_the_device_has_caught_up(
    disk, tmp_path, monkeypatch
):
    is_working, write_out = threading.Event(), writeback.write_out
    monkeypatch.setattr(writeback, "write_out", lambda *a: is_working.wait(60) and write_out(*a))
    with closing(disk.open(f"{tmp_path}/log")) as file:
        fill(file)
        assert file.write_delay("light", 1000) is None
        turns = [file.write_delay(writer, BUSY_BYTES)() for writer in range(10)]
        assert not any(turn.done() for turn in turns)
        turns.pop(0).cancel()
        is_working.set()
        await asyncio.gather(*turns)
        assert file.write_delay(1, MB) is None
        await file.fsync()


@linux_only
async def test_failed_background_write_fails_later_appends_and_flushes(disk, tmp_path, monkeypatch):
    def fail(*_):
        raise OSError(errno.EIO, "bad sector")

    monkeypatch.setattr(writeback, "write_out", fail)
    with closing(disk.open(f"{tmp_path}/log")) as file:
        file.append([bytes(BUSY_BYTES)])
        await file.write_delay("heavy", MB)()
        with pytest.raises(OSError, match="bad sector"):
            file.append([b"more"])
        for flush in (file.fsync(), disk.sync_paths([file.path])):
            with pytest.raises(OSError, match="bad sector"):
                await flush


@linux_only
async def test_flush_waits_for_a_background_write_that_may_have_taken_its_error(
    disk, tmp_path, monkeypatch
):
    is_writing, is_awaited = threading.Event(), threading.Event()

    def fail_late(*_):
        is_writing.set()
        is_awaited.wait(20)
        raise OSError(errno.EIO, "bad sector")

    def wait_for_call(self, paths, wait=writeback.Writeback.wait_for_call):
        is_awaited.set()
        wait(self, paths)

    monkeypatch.setattr(writeback, "write_out", fail_late)
    monkeypatch.setattr(writeback.Writeback, "wait_for_call", wait_for_call)
    with closing(disk.open(f"{tmp_path}/log")) as file:
        file.append([bytes(BUSY_BYTES)])
        is_writing.wait(20)
        with pytest.raises(OSError, match="bad sector"):
            disk.sync_paths_now([file.path])
