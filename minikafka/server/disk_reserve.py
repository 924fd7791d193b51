"""Decides which writes may use the last free bytes and inodes of a disk.

See docs/design/disks.md#the-disk-space-reserve.
"""

from __future__ import annotations

from enum import Enum, IntEnum, auto
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from minikafka.runtime.disk_space import DiskSpace

MIN_FREE_BYTES = 64 << 10
"""Below this much free space, no write is worth trying."""
_METADATA_BYTES = 2 * MIN_FREE_BYTES
"""Partition logs leave this much to the metadata log, so that a topic can still be deleted."""
_MAX_UNCHECKED_BYTES = 16 << 20
_BYTES_PER_INODE = 64 << 10
"""A pessimistic estimate of how much data the logs take before they need another file."""

# These are multiples of the reserve.
_LOW = 3
_NEAR = 1.25
_HYSTERESIS = 0.5


class SpaceLevel(IntEnum):
    """How short of bytes or inodes a disk is."""

    OK = 0
    LOW = 1
    """All writes succeed, but the node frees what it can without the usual delays."""
    RESERVE = 2
    """Producers are refused."""
    FULL = 3
    """Any write may fail."""


class Writer(Enum):
    """The kinds of writes to partition logs, in the order in which a filling disk stops them."""

    BACKGROUND = auto()
    """Moves, compaction and the journal stop short of the reserve, so that producers continue."""
    PRODUCER = auto()
    REPLICA = auto()
    """A replica may use half of the reserve to store what its leader has already accepted."""
    ESSENTIAL = auto()
    """Internal topics and transaction markers may use nearly all of the reserve."""


class DirectorySpace:
    """The free space of a directory. This base class is for directories without a reserve, such as
    those that an offline tool opens.
    """

    level = SpaceLevel.OK
    reported_bytes = 0
    """The free space that the file system last reported, even if that hides a shortage."""

    @property
    def is_near_reserve(self) -> bool:
        """Whether producers are refused, or are about to be."""
        return False

    def admits(self, size: int, writer: Writer) -> bool:
        """Return whether `claim` would succeed, according to the last measurement."""
        return True

    def claim(self, size: int, writer: Writer) -> None:
        """Announce a write of `size` bytes. Raises `OSError` with ENOSPC if `writer` must leave the
        remaining space to others.
        """

    def refresh(self, needed_bytes: int = 0) -> None:
        """Measure the free space now, and release ballast if a write of `needed_bytes` would
        leave almost none.
        """

    def write_failed(self, error: OSError) -> None:
        """Update the level after a write has failed with a shortage."""

    def usable_bytes(self, free_bytes: int) -> int:
        """Return how much of `free_bytes` to report to clients. 0 means that producers fail."""
        return free_bytes


class Reserve(NamedTuple):
    """The bytes and inodes of a file system that producers must leave free."""

    size_bytes: int
    inodes: int

    @classmethod
    def of(cls, space: DiskSpace, configured_bytes: int | None) -> Reserve:
        """Return the reserve for a disk, given the value of `minikafka.disk.reserve.bytes`."""
        size, total = configured_bytes, space.total_bytes
        if size is None:
            size = min(max(total // 20, min(total // 8, 4 << 20), 256 << 10), 256 << 20)
        counts_inodes = size and space.total_inodes
        return cls(size, min(max(space.total_inodes // 20, 16), 1024) if counts_inodes else 0)

    def fits(self, space: DiskSpace, times: float, after_bytes: int = 0) -> bool:
        """Return whether `times` the reserve is still free after a write of `after_bytes`."""
        return not self.size_bytes or (
            space.free_bytes - after_bytes >= max(times * self.size_bytes, _METADATA_BYTES)
            and space.free_inodes >= times * self.inodes
        )

    def level(self, space: DiskSpace, previous: SpaceLevel, refused_bytes: int = 0) -> SpaceLevel:
        """Return a disk's level. Leaving a level takes more free space than entering it.

        A low disk that has refused a write of `refused_bytes` is at its reserve until that fits.
        """
        min_bytes = _METADATA_BYTES if previous is SpaceLevel.FULL else MIN_FREE_BYTES
        if self.size_bytes:  # The level must show it when essential writes are refused.
            min_bytes += _METADATA_BYTES
        if space.free_bytes < min_bytes or (self.inodes and not space.free_inodes):
            return SpaceLevel.FULL
        for level, times in (SpaceLevel.RESERVE, 1), (SpaceLevel.LOW, _LOW):
            if not self.fits(space, times + _HYSTERESIS if previous >= level else times):
                return level if self.fits(space, 1, refused_bytes) else SpaceLevel.RESERVE
        return SpaceLevel.OK

    def is_near(self, space: DiskSpace) -> bool:
        """Return whether producers are about to reach the reserve."""
        return not self.fits(space, _NEAR)

    def admits(self, space: DiskSpace, level: SpaceLevel, writer: Writer, size: int) -> bool:
        """Return whether `writer` may write `size` bytes."""
        if writer is Writer.ESSENTIAL:
            return self.fits(space, 0, size)
        if level >= SpaceLevel.RESERVE and writer is not Writer.REPLICA:
            return False
        # A producer's last batch crosses into the reserve, so that the level shows the refusals.
        return self.fits(space, _NEAR if writer is Writer.BACKGROUND else 0.5, size)

    def spare_bytes(self, space: DiskSpace) -> int:
        """Estimate how much producers can write before they reach the reserve."""
        spare = space.free_bytes - self.size_bytes
        if self.inodes:
            spare = min(spare, (space.free_inodes - self.inodes) * _BYTES_PER_INODE)
        return spare

    def unchecked_bytes(self, space: DiskSpace) -> int:
        """Return how much may be written before the free space must be measured again.

        This is only a part of the spare space, because other directories may share the disk.
        """
        spare = (space.free_bytes - 2 * max(self.size_bytes, _METADATA_BYTES)) // 8
        if self.inodes:
            spare = min(spare, (space.free_inodes - 2 * self.inodes) * _BYTES_PER_INODE)
        return min(spare, _MAX_UNCHECKED_BYTES)
