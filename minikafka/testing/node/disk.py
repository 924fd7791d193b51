"""A real disk on which a test can simulate lack of space, latency and I/O errors."""

import errno
import os
from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any

from minikafka.protocol.types import Buffer
from minikafka.runtime.disk import FileRegion
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.disk.local_file import LocalFile
from minikafka.runtime.disk.open_files import OpenFiles
from minikafka.runtime.unpatched import block
from minikafka.server.log.formats.segment_files import LOG_SUFFIX
from minikafka.testing.ipc.specs import DiskFault


class FaultyDisk(LocalDisk):
    """A local disk that fails or slows down when a test injects a disk fault.

    If `fsync` is false, nothing is flushed to disk. No data is lost that way when a process is
    killed, because the operating system keeps running.
    """

    def __init__(self, node: int, *, fsync: bool) -> None:
        super().__init__(durable=fsync)
        self._node = node
        self._health = _Health()
        self._new_file = partial(_FaultyFile, self._health, self._open_files)

    def set_faults(self, faults: Iterable[Any]) -> None:
        """Replace the injected faults of this disk. `faults` lists the disk faults of the whole
        cluster, and those for other nodes are ignored.
        """
        own = [fault for fault in map(DiskFault._make, faults) if self._node in fault.nodes]
        self._health.errors = {fault.errno for fault in own}
        self._health.latency_s = sum(fault.latency_s for fault in own)

    def mkdir(self, path: str, parents: bool = False) -> None:
        self._health.check_write(path)
        super().mkdir(path, parents)

    def replace(self, path: str, data: bytes) -> None:
        self._health.check_write(path)
        super().replace(path, data)

    def replace_atomically_now(self, path: str, data: bytes) -> None:
        self._health.check_write(path)
        super().replace_atomically_now(path, data)

    async def replace_atomically(self, path: str, data: bytes) -> None:
        self._health.check_write(path)
        await super().replace_atomically(path, data)

    def free_space(self, path: str) -> int:
        return 0 if errno.ENOSPC in self._health.errors else super().free_space(path)


class _Health:
    """The current faults of a disk, shared with all of its open files."""

    def __init__(self) -> None:
        self.errors: set[int] = set()
        self.latency_s = 0.0

    def check_read(self, path: str) -> None:
        self._check(errno.EIO, path)

    def check_write(self, path: str) -> None:
        self._check(errno.EIO, path)
        self._check(errno.ENOSPC, path)

    def _check(self, code: int, path: str) -> None:
        if code in self.errors:
            raise OSError(code, os.strerror(code), path)


class _FaultyFile(LocalFile):
    __slots__ = ("health",)

    def __init__(self, health: _Health, open_files: OpenFiles, path: str, size: int) -> None:
        super().__init__(open_files, path, size)
        self.health = health

    def append(self, buffers: Sequence[Buffer]) -> int:
        self.health.check_write(self.path)
        if self.health.latency_s and self.path.endswith(LOG_SUFFIX):
            with self._calls.blocking("append", self.path):
                block(self.health.latency_s)
        return super().append(buffers)

    def pread(self, size: int, position: int) -> bytes:
        self.health.check_read(self.path)
        return super().pread(size, position)

    def pread_cached(self, size: int, position: int) -> bytes:
        self.health.check_read(self.path)
        return super().pread_cached(size, position)

    def region(self, position: int, size: int) -> FileRegion:
        self.health.check_read(self.path)
        return super().region(position, size)
