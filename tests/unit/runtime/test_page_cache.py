"""Tests of page cache checks and prefetching on a real file system."""

import ctypes
import errno
import os
import re
import sys
import threading
from collections.abc import Iterator, Sequence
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


def preadv2(fd: int, buffers: Sequence[bytearray], position: int, flags: int) -> int:
    """Implement `os.preadv` for a Python that was built without Linux's flags."""
    (buffer,) = buffers
    address = ctypes.addressof(ctypes.c_char.from_buffer(buffer))
    vector = (ctypes.c_size_t * 2)(address, len(buffer))
    count = ctypes.CDLL(None, use_errno=True).preadv2(fd, vector, 1, ctypes.c_long(position), flags)
    if count < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return count


@pytest.fixture(params=[8, 0, 1 << 30], ids=["RWF_NOWAIT", "missing flag", "refused flag"])
def any_build(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(page_cache, "_NOWAIT", request.param)
    if sys.platform == "linux" and not hasattr(os, "RWF_NOWAIT"):
        monkeypatch.setattr(os, "preadv", preadv2)


@pytest.fixture
async def cold(file: LocalFile) -> LocalFile:
    await file.fsync()
    if hasattr(os, "posix_fadvise"):
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    if file.is_cached(5, len(DATA)):
        pytest.skip("this platform or file system does not evict pages on request")
    return file


@pytest.mark.usefixtures("any_build")
async def test_prefetch_brings_evicted_data_back(cold: LocalFile) -> None:
    await cold.prefetch(5, 2 * len(DATA))
    assert cold.is_cached(5, 2 * len(DATA))
    assert cold.is_cached(5, 300)
    assert cold.pread_cached(300, 5) == DATA[5:305]


@pytest.mark.usefixtures("any_build")
async def test_small_reads_do_not_wait_for_evicted_data(cold: LocalFile, monkeypatch) -> None:
    def slow_device(fd: int, buffers: Sequence[bytearray], position: int, flags: int) -> int:
        # `RWF_NOWAIT` starts a read in the background, which a fast device finishes in the call.
        if flags == 8:
            raise BlockingIOError
        return preadv(fd, buffers, position, flags)

    preadv = os.preadv
    monkeypatch.setattr(os, "preadv", slow_device)
    assert cold.pread_cached(300, 5) == b""
    assert not cold.is_cached(5, 300)


async def test_device_is_read_even_without_direct_io(cold: LocalFile, monkeypatch) -> None:
    def refuse(*_: object) -> bytes:
        raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))

    def pread(fd: int, size: int, position: int) -> bytes:
        was_cached.append(page_cache.is_cached(fd, position, size))
        return os.pread(fd, size, position)

    was_cached: list[bool] = []
    assert cold.pread(len(DATA), 0) == DATA
    monkeypatch.setattr(page_cache, "_read_aligned", refuse)
    monkeypatch.setattr(page_cache, "pread", pread)
    assert page_cache.read_from_device(cold.path, 5, len(DATA) - 10) == DATA[5:-5]
    assert was_cached == [False]


async def test_refused_eviction_is_no_read_error(file: LocalFile, monkeypatch) -> None:
    def refuse(*_: object) -> bytes:
        raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))

    monkeypatch.setattr(page_cache, "_read_aligned", refuse)
    monkeypatch.setattr(os, "posix_fadvise", refuse, raising=False)
    assert page_cache.read_from_device(file.path, 5, 300) == DATA[5:305]


@pytest.mark.usefixtures("any_build")
async def test_reads_work_without_prefetching(file: LocalFile, monkeypatch) -> None:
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


def test_file_without_a_descriptor_needs_no_prefetch_while_it_is_cached(file: LocalFile) -> None:
    if not page_cache.is_path_cached(file.path):
        pytest.skip("this system does not say whether a path is cached")
    file.close_descriptor()
    assert file.is_cached(5, len(DATA))


async def test_evicted_data_of_a_file_without_a_descriptor_is_cold(cold: LocalFile) -> None:
    cold.close_descriptor()
    assert not cold.is_cached(5, len(DATA))


def test_file_whose_lookup_may_wait_is_not_opened_on_the_loop(file: LocalFile, monkeypatch) -> None:
    monkeypatch.setattr(page_cache, "_cached_opener", lambda: lambda _: -1)
    file.close_descriptor()
    assert not file.is_cached(5, len(DATA))
    assert file.lend_descriptor() is None


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has these checks")
def test_root_is_cached_on_a_kernel_that_can_say_so() -> None:
    release = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
    is_filtered = "Seccomp:\t0" not in Path("/proc/self/status").read_text()
    assert page_cache.is_path_cached("/") or release < (5, 12) or is_filtered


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
    # The future of a load that has already ended is done at once.
    may_end = threading.Semaphore(0)
    monkeypatch.setattr(page_cache.Prefetcher, "_load", lambda *_: may_end.acquire(timeout=60))
    for _ in range(2):
        first, second = file.prefetch(0, 1), file.prefetch(0, 1)
        assert (first.done(), second.done()) == (not page_cache._IS_SUPPORTED, True)
        may_end.release()
        await first
