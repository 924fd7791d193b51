"""Tests of page cache checks and prefetching on a real file system."""

import os
import sys
import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from minikafka.runtime.disk import page_cache
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.disk.local_file import LocalFile

DATA = bytes(range(256)) * 8192


@pytest.fixture
def file(tmp_path: Path) -> Iterator[LocalFile]:
    with closing(LocalDisk()) as disk, closing(disk.open(str(tmp_path / "data"))) as opened:
        opened.append([DATA])
        yield opened


async def test_prefetch_brings_evicted_data_back(file: LocalFile) -> None:
    await file.fsync()
    if hasattr(os, "posix_fadvise"):
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    if file.is_cached(5, len(DATA)):
        pytest.skip("this platform or file system does not evict pages on request")
    await file.prefetch(5, 2 * len(DATA))
    assert file.is_cached(5, 2 * len(DATA))
    assert file.pread_cached(300, 5) == DATA[5:305]


@pytest.mark.parametrize("flag", [0, 1 << 30], ids=["other platform", "refused flag"])
async def test_reads_work_without_the_linux_calls(
    file: LocalFile, monkeypatch: pytest.MonkeyPatch, flag: int
) -> None:
    monkeypatch.setattr(page_cache, "_NOWAIT", flag)
    monkeypatch.setattr(page_cache, "_IS_SUPPORTED", False)
    await file.prefetch(0, 100)
    assert file.is_cached(5, 300)
    assert file.pread_cached(300, 5) == DATA[5:305]


async def test_read_reports_the_error_that_prefetch_ignores(file: LocalFile) -> None:
    file.close_descriptor()
    LocalDisk().unlink(file.path)
    assert not file.is_cached(0, 1)
    await file.prefetch(0, 1)
    with pytest.raises(FileNotFoundError):
        file.pread(1, 0)


def test_data_counts_as_cached_without_ctypes(file: LocalFile, monkeypatch) -> None:
    page_cache._residency_check.cache_clear()
    monkeypatch.setitem(sys.modules, "ctypes", None)
    assert file.is_cached(0, len(DATA))


async def test_prefetch_is_skipped_if_no_thread_can_start(file: LocalFile, monkeypatch) -> None:
    def refuse(_: threading.Thread) -> None:
        raise RuntimeError("can't start new thread")

    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", refuse)
        assert file.prefetch(0, 100).done()


async def test_queue_of_prefetches_is_bounded(file: LocalFile, monkeypatch) -> None:
    monkeypatch.setattr(page_cache, "_PENDING_MAX", 1)
    # Since Python 3.14, the future of a load that has already ended is done at once.
    may_end = threading.Semaphore(0)
    monkeypatch.setattr(page_cache.Prefetcher, "_load", lambda *_: may_end.acquire(timeout=60))
    for _ in range(2):
        first, second = file.prefetch(0, 1), file.prefetch(0, 1)
        assert (first.done(), second.done()) == (not page_cache._IS_SUPPORTED, True)
        may_end.release()
        await first
