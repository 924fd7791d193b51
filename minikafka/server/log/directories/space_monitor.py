"""Measures the free space of a node's directories, and enforces their reserves.

The node removes one ballast file at a time when almost nothing is free, and saves the last four for
its next start. If 4 GiB are free, it writes the files only after ten minutes, so short-lived
clusters have none. The test kit never writes them.

A quota that the file system does not report as its size gets no reserve or warning. If writes fail
despite reported free space, as with such a quota or on btrfs, the node releases ballast and refuses
producers until a trial write succeeds. A node that has ballast also starts with a trial write. A
file system that reports no size, or no free inodes, counts as full only after a trial write has
failed.

See docs/design/disks.md#the-disk-space-reserve.
"""

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from errno import EDQUOT, ENOSPC

from minikafka.runtime.disk import Disk
from minikafka.runtime.disk_space import WORKING_BYTES, DiskSpace
from minikafka.server.disk_reserve import (
    MIN_FREE_BYTES,
    DirectorySpace,
    Reserve,
    SpaceLevel,
    Writer,
)
from minikafka.server.log.directories.ballast import MAX_FILE_BYTES, Ballast

_LOG = logging.getLogger("minikafka.storage")

CHECK_INTERVAL_S = 1.0
_WORKING_INODES = 4
_ROOMY_BYTES = 4 << 30
_ROOMY_DELAY_S = 600
"""A disk with `_ROOMY_BYTES` free gets its ballast this late, so short-lived nodes write none."""

_RESERVED = "The remaining disk space is reserved"
_ADVICE = "; `minikafka doctor` shows how to free space"
_MESSAGES = {
    SpaceLevel.OK: (logging.INFO, "has enough disk space again"),
    SpaceLevel.LOW: (logging.WARNING, "is low on disk space, but accepts all writes"),
    SpaceLevel.RESERVE: (logging.ERROR, "is down to its reserve and refuses producers" + _ADVICE),
    SpaceLevel.FULL: (logging.ERROR, "is full" + _ADVICE),
}


class WatchedSpace(DirectorySpace):
    """The free space, the reserve and the ballast of a directory that this node has locked."""

    def __init__(
        self, disk: Disk, path: str, reserve_bytes: int | None, on_change: Callable[[], None]
    ) -> None:
        self._disk = disk
        self.path = path
        self._reserve_bytes = reserve_bytes
        self._on_change = on_change
        self._ballast = Ballast(disk, path)
        self._unchecked_bytes = self._refused_bytes = 0
        # This replaces the free space while that hides a shortage, as with a quota or on btrfs.
        self._assumed_bytes: int | None = None
        self._ignores_inodes = False
        self.reserve = Reserve(0, 0)
        self.measured: DiskSpace | None = None
        self.refresh(is_starting=True)
        with suppress(OSError):  # Opening the directory reports a failed disk.
            while self._ballast.exists() and self._hides_shortage(WORKING_BYTES):
                if not self._assume_shortage(is_starting=True):
                    break

    @property
    def is_near_reserve(self) -> bool:
        is_near = self.measured is not None and self.reserve.is_near(self.measured)
        return is_near or self.level >= SpaceLevel.RESERVE

    def admits(self, size: int, writer: Writer) -> bool:
        return not self.measured or self.reserve.admits(self.measured, self.level, writer, size)

    def claim(self, size: int, writer: Writer) -> None:
        if size > self._unchecked_bytes:
            self.refresh(size if writer is Writer.ESSENTIAL else 0)
            if not self.admits(size, writer):
                if self.level is SpaceLevel.LOW and writer in (Writer.PRODUCER, Writer.REPLICA):
                    self._refused_bytes = size
                    self.refresh()
                raise OSError(ENOSPC, _RESERVED, self.path)
        self._unchecked_bytes -= size

    def write_failed(self, error: OSError) -> None:
        self._ignores_inodes = False
        self.refresh()
        is_from_disk = error.errno == ENOSPC and error.strerror != _RESERVED
        if error.errno == EDQUOT or (is_from_disk and self._hides_shortage(MIN_FREE_BYTES)):
            self._assume_shortage(is_starting=False)

    def _hides_shortage(self, size: int) -> bool:
        """Return whether a trial write of `size` bytes fails although the disk reports room."""
        try:
            self._ballast.require_room(size)
        except OSError as error:
            with suppress(OSError):
                return (
                    error.errno in (ENOSPC, EDQUOT) and self._disk.free_space(self.path) > 4 * size
                )
        return False

    def _assume_shortage(self, is_starting: bool) -> bool:
        """Stop trusting the reported free space. Return whether a ballast file was released."""
        if self.reserve.size_bytes:
            self._assumed_bytes = 0
            with suppress(OSError):  # The directory then counts as full.
                if self._ballast.release(is_starting):
                    self._assumed_bytes = self.reserve.size_bytes // 4
            self.refresh()
        return bool(self._assumed_bytes)

    def check_hidden_shortage(self) -> None:
        """Find out with a trial write whether the reported free space can be trusted again."""
        if self._assumed_bytes is not None:
            with suppress(OSError):
                # Write more than a released ballast file frees, unless the disk is too full.
                reported_bytes = self._disk.free_space(self.path)
                self._ballast.require_room(min(2 * MAX_FILE_BYTES, reported_bytes // 2))
                self._assumed_bytes = None

    def usable_bytes(self, free_bytes: int) -> int:
        if self.level >= SpaceLevel.RESERVE:
            return 0
        if self.level is SpaceLevel.LOW and self.measured:
            # Tools do not know the reserve, but must warn before it is reached.
            return min(free_bytes, max(1, self.reserve.spare_bytes(self.measured)))
        return free_bytes

    def refresh(self, needed_bytes: int = 0, *, is_starting: bool = False) -> None:
        try:
            space = self._measure()
            self.reserve = Reserve.of(space, self._reserve_bytes)
            while self._is_exhausted(space, needed_bytes) and self._ballast.release(is_starting):
                space = self._measure()
        except OSError as error:
            # If the disk has failed, the next write takes the directory offline.
            _LOG.debug("cannot measure the free space of %s: %s", self.path, error)
            self.measured = None
            return
        self.reported_bytes = space.free_bytes
        if self._assumed_bytes is not None:
            space = space._replace(free_bytes=min(space.free_bytes, self._assumed_bytes))
        self.measured = space
        level = self.reserve.level(space, self.level, self._refused_bytes)
        if level < SpaceLevel.RESERVE:
            self._unchecked_bytes, self._refused_bytes = self.reserve.unchecked_bytes(space), 0
        else:
            self._unchecked_bytes = -1
        if level is not self.level:
            self.level = level
            severity, text = _MESSAGES[level]
            inodes = f" and {space.free_inodes} inodes" if space.total_inodes else ""
            _LOG.log(severity, "%s (%d bytes%s free) %s", self.path, space.free_bytes, inodes, text)
            self._on_change()

    def _measure(self) -> DiskSpace:
        """Return the free space, without the figures that the file system does not maintain."""
        space = self._disk.space(self.path).or_unlimited()
        if space.free_inodes or not space.total_inodes:
            self._ignores_inodes = False
        elif not self._ignores_inodes:
            # Some FUSE file systems always report that no inode is free.
            with suppress(OSError):
                self._ballast.require_room(0)
                self._ignores_inodes = True
        return space._replace(total_inodes=0) if self._ignores_inodes else space

    def _is_exhausted(self, space: DiskSpace, needed_bytes: int) -> bool:
        min_inodes = min(_WORKING_INODES, self.reserve.inodes)
        return space.free_bytes - needed_bytes < WORKING_BYTES or space.free_inodes < min_inodes

    def grow_ballast(self, uptime_s: float) -> bool:
        """Add a ballast file if one is missing and due. Return whether one was added."""
        space, reserve = self.measured, self.reserve
        if not (space and reserve.size_bytes and reserve.fits(space, 2, WORKING_BYTES)):
            return False
        if space.free_bytes >= _ROOMY_BYTES and uptime_s < _ROOMY_DELAY_S:
            return False
        try:
            return self._ballast.grow(reserve.size_bytes // 2)
        except OSError as error:
            _LOG.debug("cannot write the ballast of %s yet: %s", self.path, error)
            return False


class SpaceMonitor:
    """Measures each of a node's directories once per second.

    `metadata` is the directory of the metadata log, and `logs` has the online log directories by
    path. The `on_change` callbacks run soon after the level of any directory has changed.
    """

    def __init__(self, disk: Disk, metadata_directory: str, reserve_bytes: int | None) -> None:
        self._loop = asyncio.get_running_loop()
        self._reserve_bytes = reserve_bytes
        self._ballast_since_s: float | None = None
        self.on_change: list[Callable[[], None]] = []
        self.logs: dict[str, WatchedSpace] = {}
        self.metadata = WatchedSpace(disk, metadata_directory, reserve_bytes, self._changed)
        self._timer = self._loop.call_later(CHECK_INTERVAL_S, self._check)

    @property
    def directories(self) -> list[WatchedSpace]:
        return list({**self.logs, self.metadata.path: self.metadata}.values())

    def watch(self, disk: Disk, path: str) -> WatchedSpace:
        """Start measuring a log directory."""
        if path == self.metadata.path:
            self.logs[path] = self.metadata
        else:
            self.logs[path] = WatchedSpace(disk, path, self._reserve_bytes, self._changed)
        return self.logs[path]

    def forget(self, path: str) -> None:
        """Stop measuring a log directory that has gone offline."""
        if self.logs.pop(path, None):
            self._changed()

    def keep_ballast(self) -> None:
        """From now on, write the missing ballast files whenever there is space for them."""
        self._ballast_since_s = self._loop.time()
        self._timer.cancel()
        self._timer = self._loop.call_later(0, self._check)

    def _check(self) -> None:
        has_grown = False
        try:
            for each in self.directories:
                each.check_hidden_shortage()
                each.refresh()
                if self._ballast_since_s is not None and not has_grown:
                    has_grown = each.grow_ballast(self._loop.time() - self._ballast_since_s)
        finally:
            self._timer = self._loop.call_later(0 if has_grown else CHECK_INTERVAL_S, self._check)

    def _changed(self) -> None:
        # The level can change in the middle of an append.
        self._loop.call_soon(self._notify)

    def _notify(self) -> None:
        for callback in self.on_change:
            callback()

    def close(self) -> None:
        self._timer.cancel()
        self.on_change.clear()
