"""`Disk` on the file system of this machine (POSIX).

Everything is a plain system call on the loop's thread except what waits for the platter: fsync and
atomic replacement go to one thread that the disk owns, removal to another (each started on first
use). A host whose flushes must not queue behind others' takes a `LocalDisk` of its own.

When the process has no descriptor left, an open file gives its own back. If none can, a call on the
loop fails with EMFILE or ENFILE, and one in a thread waits (ADR 42).
"""

import asyncio
import os
from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from contextlib import suppress
from fcntl import LOCK_EX, LOCK_NB, flock
from functools import partial
from threading import Lock as ThreadLock
from time import sleep

from minikafka.runtime.descriptors import descriptor_shares, lacks_descriptors
from minikafka.runtime.disk import FileStatus
from minikafka.runtime.fsync import sync, sync_if_there, sync_path
from minikafka.runtime.local_file import InThread, LocalFile, OpenFiles
from minikafka.runtime.tasks import yield_to_loop

_SYNC_ALL_FROM = 64
"""From this many files on, one sync(2) goes ahead: fsync then finds nothing left to write, ..."""
_SYNCS_AT_ONCE = 8
"""... and so many run side by side: each waits for the device's cache, which they share."""
_DESCRIPTOR_WAIT_S = 0.02


class LocalLock:
    """A lock file held with flock(2)."""

    __slots__ = ("_fd",)

    def __init__(self, fd: int) -> None:
        self._fd = fd

    def release(self) -> None:
        """Let another process have it; the file stays."""
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1


class _Thread:
    """Does blocking work in the order of the calls; started by the first.

    Work that finds no descriptor is done again, after `on_lack` was called in the loop.
    """

    def __init__(self, name: str, on_lack: Callable[[], object]) -> None:
        self._name = name
        self._on_lack = on_lack
        self._is_closing = False
        self._executor: Executor | None = None

    async def run(self, work: Callable[..., None], *arguments: object) -> None:
        if self._executor is None:
            from concurrent.futures import ThreadPoolExecutor  # costs start-up time

            self._executor = ThreadPoolExecutor(1, thread_name_prefix=self._name)
        loop = asyncio.get_running_loop()
        await loop.run_in_executor(self._executor, self._do, loop, work, arguments)

    def _do(
        self,
        loop: asyncio.AbstractEventLoop,
        work: Callable[..., None],
        arguments: Sequence[object],
    ) -> None:
        while True:
            try:
                return work(*arguments)
            except OSError as error:
                if self._is_closing or not lacks_descriptors(error):
                    raise
            loop.call_soon_threadsafe(self._on_lack)
            sleep(_DESCRIPTOR_WAIT_S)

    def close(self) -> None:
        if self._executor is not None:
            self._is_closing = True
            self._executor.shutdown(wait=True)
            self._is_closing = False
            self._executor = None


class LocalDisk:
    """`Disk` by `os`; see the module. `name` names its threads.

    At most `open_files_max` descriptors are kept (default: the share of log files). In a lack of
    descriptors it is the files of `lender` that give theirs back first.
    A disk that is not `durable` skips every fsync: for data that need not outlive the machine.
    """

    def __init__(
        self,
        name: str = "disk",
        open_files_max: int | None = None,
        *,
        durable: bool = True,
        lender: "LocalDisk | None" = None,
    ) -> None:
        if open_files_max is None:
            open_files_max = descriptor_shares().log_files

        def free_descriptor() -> None:
            self._open_files.free_descriptor()

        self._durable = durable
        self._flusher = _Thread(f"minikafka-{name}", free_descriptor)
        self._remover = _Thread(f"minikafka-{name}-removal", free_descriptor)
        self._sync_in_thread: InThread = self.in_thread if durable else lambda *_: yield_to_loop()
        self._open_files = OpenFiles(open_files_max, self._sync_in_thread)
        self._new_file: Callable[[str, int], LocalFile] = partial(LocalFile, self._open_files)
        self._open_files.lender = (lender or self)._open_files
        self._with_descriptor = self._open_files.with_descriptor
        self._replace_durably = partial(_write_anew_alone, ThreadLock(), durable=durable)

    # -- files ----------------------------------------------------------------------------------

    def open(self, path: str, create: bool = True) -> LocalFile:
        """The file at `path`, created empty if need be."""
        if not create:
            return self._new_file(path, os.stat(path).st_size)
        fd = self._open_files.open(path, os.O_CREAT)
        file = self._new_file(path, os.fstat(fd).st_size)
        file.adopt(fd)
        return file

    def read_bytes(self, path: str) -> bytes:
        """The whole content of a small file."""
        return self._with_descriptor(_read_bytes, path)

    def replace(self, path: str, data: bytes) -> None:
        """Write `path` anew, atomic for those who look.

        Not for files that `replace_atomically` writes: this does not wait for the disk's thread.
        """
        self._with_descriptor(partial(_write_anew, path, data, durable=False))

    def replace_atomically_now(self, path: str, data: bytes) -> None:
        """Write `path` anew; durable on return. Blocks: for start and stop only."""
        self._with_descriptor(self._replace_durably, path, data)

    async def replace_atomically(self, path: str, data: bytes) -> None:
        """Write `path` anew in the disk's thread; durable on return."""
        await self.in_thread(self._replace_durably, path, data)

    # -- names ----------------------------------------------------------------------------------

    def exists(self, path: str) -> bool:
        """Whether `path` names a file or a directory."""
        return os.path.exists(path)

    def stat(self, path: str) -> FileStatus:
        """Size and modification time of one name."""
        return _status(os.path.basename(path), os.stat(path))

    def listdir(self, path: str) -> list[str]:
        """Names in a directory, sorted."""
        return sorted(self._with_descriptor(os.listdir, path))

    def scan(self, path: str) -> list[FileStatus]:
        """Names in a directory with their status, sorted by name."""
        with self._with_descriptor(os.scandir, path) as entries:
            found = [_status(entry.name, entry.stat()) for entry in entries]
        found.sort(key=lambda status: status.name)
        return found

    def mkdir(self, path: str, parents: bool = False) -> None:
        """Make a directory."""
        if parents:
            os.makedirs(path, exist_ok=True)
        else:
            os.mkdir(path)

    def rmdir(self, path: str) -> None:
        """Remove an empty directory."""
        os.rmdir(path)

    def rename(self, source: str, target: str) -> None:
        """Rename a file or a directory; replaces a file at `target`."""
        os.replace(source, target)

    def unlink(self, path: str) -> None:
        """Remove a file."""
        os.unlink(path)

    def free_space(self, path: str) -> int:
        """Bytes free for this process on the file system that holds `path`."""
        status = os.statvfs(path)
        return status.f_bavail * status.f_frsize

    def total_space(self, path: str) -> int:
        """Size in bytes of the file system that holds `path`."""
        status = os.statvfs(path)
        return status.f_blocks * status.f_frsize

    def lock(self, path: str) -> LocalLock:
        """Hold `path`; BlockingIOError when another process does."""
        fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
        try:
            flock(fd, LOCK_EX | LOCK_NB)
        except OSError:
            os.close(fd)
            raise
        return LocalLock(fd)

    # -- durability -----------------------------------------------------------------------------

    async def fsync_dir(self, path: str) -> None:
        """Make the names in a directory durable."""
        await self._sync_in_thread(sync_path, path)

    def fsync_dir_now(self, path: str) -> None:
        """Make the names in a directory durable. Blocks: for start and stop only."""
        if self._durable:
            self._with_descriptor(sync_path, path)

    async def sync_paths(self, paths: Sequence[str]) -> None:
        """Make these files and the directories that hold them durable."""
        await self._sync_in_thread(_sync_paths, tuple(paths))

    def sync_paths_now(self, paths: Sequence[str]) -> None:
        """The same, blocking: for a few files that have just been flushed."""
        if self._durable:
            self._with_descriptor(_sync_paths, tuple(paths))

    async def remove(self, paths: Sequence[str]) -> None:
        """Remove files and whole directories: after earlier flushes, and beside later ones."""
        await self._flusher.run(lambda: None)
        await self._remover.run(remove_paths, tuple(paths))

    async def in_thread(self, work: Callable[..., None], *arguments: object) -> None:
        """Run blocking `work` in the thread that flushes, in the order of the calls."""
        await self._flusher.run(work, *arguments)

    def close(self) -> None:
        """Wait for the work handed to the threads and end them."""
        self._flusher.close()
        self._remover.close()


def _status(name: str, result: os.stat_result) -> FileStatus:
    is_directory = (result.st_mode & 0o170000) == 0o040000
    return FileStatus(name, result.st_size, result.st_mtime_ns // 1_000_000, is_directory)


def _read_bytes(path: str) -> bytes:
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        parts = []
        while part := os.read(fd, 1 << 20):
            parts.append(part)
        return b"".join(parts)
    finally:
        os.close(fd)


def _sync_paths(paths: tuple[str, ...]) -> None:
    directories = sorted({os.path.dirname(path) for path in paths})
    if len(paths) < _SYNC_ALL_FROM:
        for path in (*paths, *directories):
            sync_if_there(path)
        return
    from concurrent.futures import ThreadPoolExecutor  # costs start-up time, not always used

    os.sync()  # reports no errors, so each file is asked all the same
    with ThreadPoolExecutor(_SYNCS_AT_ONCE, thread_name_prefix="minikafka-sync") as pool:
        for every in (paths, directories):
            list(pool.map(sync_if_there, every))  # raises the first error


def remove_paths(paths: tuple[str, ...]) -> None:
    """Remove files and whole directories, following no link. Blocks."""
    for path in paths:
        with suppress(FileNotFoundError):
            if os.path.isdir(path) and not os.path.islink(path):
                with os.scandir(path) as entries:
                    inside = tuple(entry.path for entry in entries)
                remove_paths(inside)
                os.rmdir(path)
            else:
                os.unlink(path)


def _write_anew_alone(lock: ThreadLock, path: str, data: bytes, *, durable: bool) -> None:
    with lock:
        _write_anew(path, data, durable=durable)


def _write_anew(path: str, data: bytes, *, durable: bool) -> None:
    temporary = f"{path}.tmp"
    fd = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o644)
    try:
        rest = memoryview(data)
        while rest:
            rest = rest[os.write(fd, rest) :]
        if durable:
            sync(fd)
    finally:
        os.close(fd)
    os.replace(temporary, path)
    if durable:
        sync_path(os.path.dirname(path))
