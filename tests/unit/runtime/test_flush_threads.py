"""A real disk flushes different files side by side, and one file only once at a time."""

import asyncio
import errno
import os
import threading

import pytest
from harness.system_calls import failing_slowly, refusing
from harness.waiting import eventually

from minikafka.runtime.disk import flush_threads
from minikafka.runtime.disk.local_disk import LocalDisk

SYNC_DATA = "minikafka.runtime.disk.local_file.sync_data"
SYNC_PATH = "minikafka.runtime.disk.local_file.sync_path"


@pytest.fixture
def disk(abandoned_files):
    disk = LocalDisk(open_files_max=16)
    yield disk
    disk.close()


@pytest.fixture
def files(disk, tmp_path):
    return [disk.open(f"{tmp_path}/{number}") for number in range(4)]


class Gate:
    """A system call that blocks until the gate is opened."""

    def __init__(self):
        self.calls, self.opened = [], threading.Event()

    def __call__(self, target):
        self.calls.append(target)
        assert self.opened.wait(60)


async def test_the_files_of_a_round_are_flushed_at_the_same_time(disk, files, monkeypatch):
    barrier = threading.Barrier(len(files), timeout=60)
    monkeypatch.setattr(SYNC_DATA, lambda fd: barrier.wait())
    assert await disk.flush_together(files) == [None] * len(files)


async def test_a_round_does_not_wait_for_another_but_a_removal_does(disk, files, monkeypatch):
    monkeypatch.setattr(SYNC_DATA, gate := Gate())
    held = asyncio.create_task(disk.flush_together(files[:2]))
    await eventually(lambda: len(gate.calls) == 2)
    waiting = [disk.remove([files[0].path]), disk.sync_paths([])]
    waiting = [asyncio.create_task(each) for each in waiting]
    assert await disk.flush_together([files[2].path]) == [None]
    await disk.in_thread(lambda: None)
    assert not any(each.done() for each in (held, *waiting))
    gate.opened.set()
    await asyncio.gather(held, *waiting)


@pytest.mark.parametrize(("other_fd", "is_shared"), [(None, True), (7, True), (8, False)])
def test_a_flush_of_a_deleted_file_does_not_cover_its_successor(other_fd, is_shared):
    turns, flushed = flush_threads.FlushTurns(), []

    class Overtaking(dict):
        def setdefault(self, path, own):
            """Let another flush of the path begin and succeed after this one was requested."""
            turns._flushes = {}
            other = []
            turns.run(path, other_fd, lambda: other.append(turns._flushes[path]))
            return other[0]

    turns._flushes = Overtaking()
    turns.run("t-0/0.log", 7, flushed.append, 7)
    assert flushed == ([] if is_shared else [7])


@pytest.mark.parametrize("has_bug", [False, True])
async def test_a_flush_cannot_overtake_a_failing_one(disk, files, monkeypatch, has_bug):
    if has_bug:
        monkeypatch.setattr(flush_threads.FlushTurns, "run", lambda _, __, ___, call, *a: call(*a))
    with failing_slowly(errno.EIO) as has_begun:
        first = asyncio.create_task(disk.flush_together(files[:1]))
        await eventually(has_begun.is_set)
        monkeypatch.setattr(SYNC_DATA, lambda fd: None)
        second = asyncio.create_task(disk.flush_together(files[:1]))
        await asyncio.wait([second], timeout=60 if has_bug else 0.05)
        monkeypatch.undo()
    assert "may be lost" in str(await first)
    assert (await second == [None]) == has_bug


async def test_a_flush_is_not_covered_by_one_that_began_earlier(disk, tmp_path, monkeypatch):
    asked, flush = [], flush_threads._Flush
    monkeypatch.setattr(flush_threads, "_Flush", lambda *a: asked.append(0) or flush(*a))
    monkeypatch.setattr(SYNC_PATH, gate := Gate())
    rounds = [asyncio.create_task(disk.flush_together([str(tmp_path)]))]
    await eventually(lambda: gate.calls)
    rounds.append(asyncio.create_task(disk.flush_together([str(tmp_path)])))
    await eventually(lambda: len(asked) == 2)
    gate.opened.set()
    assert await asyncio.gather(*rounds) == [[None], [None]]
    assert len(gate.calls) == 2  # The first call began too early to cover the second request.


async def test_an_exception_ends_no_thread_and_drops_no_other_file(disk, files, monkeypatch):
    def flush(fd):
        if fd == broken:
            raise MemoryError

    broken = files[1].fileno()
    monkeypatch.setattr(SYNC_DATA, flush)
    for _ in range(40):
        outcomes = await disk.flush_together(files)
        assert [type(each) for each in outcomes if each] == [MemoryError] == [type(outcomes[1])]


async def test_idle_threads_end_and_later_flushes_start_new_ones(files, monkeypatch):
    def threads():
        return [each for each in threading.enumerate() if each.name == "minikafka-idle-flush"]

    monkeypatch.setattr(flush_threads, "IDLE_S", 0.001)
    disk, barrier = LocalDisk("idle"), threading.Barrier(len(files), timeout=60)
    monkeypatch.setattr(SYNC_PATH, lambda path: barrier.wait())
    for _ in range(3):
        assert await disk.flush_together([file.path for file in files]) == [None] * len(files)
        await eventually(lambda: not threads())
    disk.close()


async def test_a_journal_file_is_written_in_order_and_flushed_before_it_is_shortened(
    disk, tmp_path, monkeypatch
):
    path, flushed = tmp_path / "journal", []
    path.touch()
    sync_data = "minikafka.runtime.disk.journal_file.sync_data"
    monkeypatch.setattr(sync_data, lambda fd: flushed.append(path.read_bytes()))
    file = disk.open_journal(str(path))
    await asyncio.gather(
        file.write(0, b"aaaa"), file.write(2, b"bbbb"), file.write(0, b"c", keep=3)
    )
    assert (flushed, path.read_bytes()) == ([b"aaaa", b"aabbbb", b"cabbbb"], b"cab")
    monkeypatch.setattr(sync_data, refusing(errno.EIO))
    with pytest.raises(OSError, match="journal"):
        await file.write(0, b"d")
    file.close()


@pytest.mark.skipif(not hasattr(os, "posix_fadvise"), reason="needs posix_fadvise")
def test_dropping_cached_pages_fails_only_if_the_system_has_the_call(disk, files, monkeypatch):
    for refusal in (errno.ENOSYS, errno.EINVAL, errno.EPERM):
        monkeypatch.setattr(os, "posix_fadvise", refusing(refusal))
        disk.drop_cached(files[0].path)
    monkeypatch.setattr(os, "posix_fadvise", refusing(errno.EIO))
    with pytest.raises(OSError, match=files[0].path):
        disk.drop_cached(files[0].path)


async def test_a_round_may_have_more_files_than_descriptors(disk, tmp_path, monkeypatch):
    files = [disk.open(f"{tmp_path}/{number}") for number in range(100)]
    flushed = []
    monkeypatch.setattr(SYNC_DATA, lambda fd: flushed.append(os.fstat(fd).st_ino))
    monkeypatch.setattr(SYNC_PATH, lambda path: flushed.append(os.stat(path).st_ino))
    flushing = asyncio.create_task(disk.flush_together(files))
    await asyncio.sleep(0)
    assert sum(file.is_pinned for file in files) == 8
    assert await flushing == [None] * 100
    assert sorted(flushed) == sorted(os.stat(file.path).st_ino for file in files)


async def test_a_flush_waits_for_a_descriptor(disk, tmp_path, monkeypatch):
    calls = [lambda path: None, refusing(errno.EMFILE), refusing(errno.EMFILE)]
    monkeypatch.setattr(SYNC_PATH, lambda path: calls.pop()(path))
    assert (await disk.flush_together([str(tmp_path)]), calls) == ([None], [])


async def test_a_cancelled_round_keeps_its_descriptors_and_its_error(disk, files, tmp_path):
    with failing_slowly(errno.ENOSPC) as has_begun:
        flushing = asyncio.create_task(disk.flush_together(files[:1]))
        await eventually(has_begun.is_set)
        flushing.cancel()
        await asyncio.wait([flushing])
        files[0].close()
        assert files[0].is_pinned
    await disk.sync_paths([])
    assert not files[0].is_pinned
    with pytest.raises(OSError, match="may be lost"):
        disk.require_no_lost_write(str(tmp_path))
