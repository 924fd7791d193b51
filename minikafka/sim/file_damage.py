"""The ways in which a disk damages a file of a node that is down. The damage is durable."""

from collections.abc import Callable
from contextlib import closing

from minikafka.sim.disk import SimDisk
from minikafka.sim.inode import PAGE

Damage = Callable[[SimDisk, str, int], None]
"""Damages the file at a path. The last argument is the position of a byte in that file."""


def touch(disk: SimDisk, path: str) -> None:
    """Mark a file as modified after the node went down, although no virtual time may have passed.

    Only the daily background check finds damage that leaves this time unchanged.
    """
    disk.names.file(path).modified_ms = disk.wall_ms() + 1


def flip_bit(disk: SimDisk, path: str, position: int) -> None:
    disk.flip(path, position)
    touch(disk, path)


def zero_page(disk: SimDisk, path: str, position: int) -> None:
    disk.names.file(path).overwrite(position - position % PAGE, bytes(PAGE))
    touch(disk, path)


def shorten(disk: SimDisk, path: str, position: int) -> None:
    mount = disk.mount()
    with closing(mount.open(path)) as file:
        file.truncate(position)
    mount.sync_paths_now([path])
    touch(disk, path)


def remove(disk: SimDisk, path: str, position: int) -> None:
    mount = disk.mount()
    mount.unlink(path)
    mount.fsync_dir_now(path.rpartition("/")[0])


def make_unreadable(disk: SimDisk, path: str, position: int) -> None:
    """Make reads of the file fail with EIO until `disk.heal()`. A replacement file is readable."""
    disk.unreadable.add(disk.names.file(path))
