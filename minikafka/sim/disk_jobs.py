"""Disk operations that consist of several steps, so that a crash can happen between the steps."""

import posixpath
from collections.abc import Iterator
from contextlib import suppress

from minikafka.runtime.disk import Disk
from minikafka.sim.device import SimDevice
from minikafka.sim.file import fsync_steps
from minikafka.sim.inode import DirectoryNode, FileNode


class DiskJobs:
    """The operations on a simulated disk that consist of several steps, such as the atomic
    replacement of a file.

    Each such operation is a generator that yields the duration of its next step in seconds.
    """

    __slots__ = ("_disk", "_generation", "_mount")

    def __init__(self, disk: SimDevice, mount: Disk) -> None:
        self._disk = disk
        self._generation = disk.generation
        self._mount = mount

    def rename(self, source: str, target: str) -> None:
        """Rename a file or a directory with a single system call."""
        self._disk.begin(self._generation, "rename", source)
        self._disk.require_closed(source, target)
        replaced = self._disk.names.rename(source, target)
        if isinstance(replaced, FileNode):
            self._disk.used -= len(replaced.data)
        self._disk.end()

    def unlink(self, path: str) -> None:
        """Remove a file with a single system call."""
        self._disk.begin(self._generation, "unlink", path)
        self._disk.require_closed(path)
        names = self._disk.names
        self._disk.used -= len(names.file(path).data)
        names.change((*names.parent(path), None))
        self._disk.end()

    def replace_file(self, path: str, data: bytes, *, durable: bool) -> Iterator[float]:
        """Write `data` to a temporary file and rename it to `path`, yielding the duration of each
        step.

        If `durable` is true, the file and its directory are also flushed to disk.
        """
        temporary = self._mount.open(f"{path}.tmp")
        try:
            temporary.truncate(0)
            temporary.append((data,))
        finally:
            temporary.close()
        yield 0.0
        if durable:
            node = self._disk.names.file(temporary.path)
            yield from fsync_steps(
                self._disk, self._generation, temporary.path, node, node.begin_flush()
            )
        self.rename(temporary.path, path)
        if durable:
            yield from self.flush_names(posixpath.dirname(path), self._disk.names.changes)

    def flush_names(self, path: str, before: int) -> Iterator[float]:
        """Simulate an fsync of the directory `path`, yielding its duration in seconds.

        The changes to directory entries are numbered in order, and only those with a number below
        `before` become durable.
        """
        directory = self._disk.names.directory(path)
        yield self._disk.flush_latency(path)
        self._disk.begin(self._generation, "fsync_dir", path)
        self._disk.names.sync(directory, before)
        self._disk.end()

    def sync_paths(self, paths: tuple[str, ...]) -> Iterator[float]:
        """Flush the given files or directories and then their parent directories, yielding the
        duration of each fsync. Paths that do not exist are skipped.
        """
        for path in (*paths, *sorted({posixpath.dirname(path) for path in paths})):
            yield from self.sync_path(path)

    def sync_path(self, path: str) -> Iterator[float]:
        """Flush a file or directory if it exists, yielding the duration of the fsync."""
        names = self._disk.names
        node = names.find(path)
        if isinstance(node, FileNode):
            yield from fsync_steps(self._disk, self._generation, path, node, node.begin_flush())
        elif node is not None:
            yield from self.flush_names(path, names.changes)

    def remove(self, paths: tuple[str, ...]) -> Iterator[float]:
        """Remove files and whole directories, yielding the duration of each removal. Paths that do
        not exist are ignored.
        """
        for path in paths:
            with suppress(FileNotFoundError):
                if isinstance(self._disk.names.find(path), DirectoryNode):
                    yield from self.remove(
                        tuple(f"{path}/{name}" for name in self._mount.listdir(path))
                    )
                    self._mount.rmdir(path)
                else:
                    self.unlink(path)
            yield self._disk.write_s
