"""Makes the system calls of the real disk fail, without root or a compiler."""

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NoReturn

import pytest

from minikafka.runtime.system import pread, pwrite

_FILE = "minikafka.runtime.disk.local_file"
_CALLS = {
    "open": ["os.open"],
    "create": ["os.open"],
    "append": [f"{_FILE}.pwrite", f"{_FILE}.pwritev", "os.write"],
    "pread": [f"{_FILE}.pread", "minikafka.runtime.disk.page_cache._read_aligned", "os.read"],
    "truncate": ["os.ftruncate"],
    "fsync": [
        f"{_FILE}.sync_data",
        "minikafka.runtime.disk.local_disk.sync",
        "minikafka.runtime.system.posix.sync",
    ],
    "fsync_dir": ["minikafka.runtime.system.posix.sync"],
    "mkdir": ["os.mkdir"],
    "rmdir": ["os.rmdir"],
    "rename": ["os.replace"],
    "unlink": ["os.unlink"],
    "scan": ["os.stat", "os.lstat", "os.listdir", "os.scandir", "os.statvfs"],
}
"""The functions behind each operation of `SimDevice.fail`."""


def refusing(code: int) -> Callable[..., NoReturn]:
    """Return a system call that fails with the error number `code`, and names no file."""

    def refuse(*_: object, **__: object) -> NoReturn:
        raise OSError(code, os.strerror(code))

    return refuse


@contextmanager
def failing(operation: str, code: int) -> Iterator[None]:
    """Fail every call of an operation. As on Linux, a read or write first transfers one byte."""
    refuse = refusing(code)

    def read(fd: int, size: int, position: int) -> bytes:
        patch.setattr(f"{_FILE}.pread", refuse)
        return pread(fd, 1, position)

    def write(fd: int, data: bytes, position: int) -> int:
        patch.setattr(f"{_FILE}.pwrite", refuse)
        return pwrite(fd, data[:1], position)

    with pytest.MonkeyPatch.context() as patch:
        for name in _CALLS[operation]:
            patch.setattr(name, refuse)
        if operation == "pread":
            patch.setattr(f"{_FILE}.pread", read)
        elif operation == "append":
            patch.setattr(f"{_FILE}.pwrite", write)
            patch.setattr(f"{_FILE}.pwritev", lambda fd, all_, at: write(fd, all_[0], at))
        yield


@contextmanager
def failing_slowly(code: int) -> Iterator[threading.Event]:
    """Fail one fsync, which begins inside the block and ends after it.

    The event is set once that call has begun.
    """
    has_begun, may_fail = threading.Event(), threading.Event()

    def refuse(fd: int) -> NoReturn:
        has_begun.set()
        may_fail.wait(60)
        refusing(code)()

    try:
        with pytest.MonkeyPatch.context() as patch:
            for name in _CALLS["fsync"]:
                patch.setattr(name, refuse)
            yield has_begun
    finally:
        may_fail.set()


@contextmanager
def failing_stat(ending: str, code: int) -> Iterator[None]:
    """Fail each `stat` and `lstat` of a path that ends with `ending`."""

    def guard(call: Callable[..., os.stat_result]) -> Callable[..., os.stat_result]:
        def stat(path: object, **options: object) -> os.stat_result:
            if str(path).endswith(ending):
                raise OSError(code, os.strerror(code), str(path))
            return call(path, **options)

        return stat

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "stat", guard(os.stat))
        patch.setattr(os, "lstat", guard(os.lstat))
        yield


@contextmanager
def without_new_threads() -> Iterator[None]:
    """Let no thread start, as when the process has reached its limit of tasks."""

    def refuse(thread: threading.Thread) -> NoReturn:
        raise RuntimeError("can't start new thread")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(threading.Thread, "start", refuse)
        yield
