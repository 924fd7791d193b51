"""Finds a disk that /etc/fstab lists above a directory, but that is not mounted."""

import os
from pathlib import Path
from typing import Final

from minikafka.server.settings.mounts import (
    MOUNT_TABLE,
    is_within,
    mount_of,
    parse_mounts,
)

FSTAB: Final = "/etc/fstab"
_NO_DISKS: Final = ("tmpfs", "ramfs", "swap", "ignore")


def missing_mount_point(directory: str) -> str | None:
    """Return the innermost listed mount point above `directory`, unless a mount at or below that
    point holds the directory. Return None if either table is unreadable.
    """
    try:
        written, real = os.path.abspath(directory), os.path.realpath(directory)
        listed = _mount_points(os.fsdecode(Path(FSTAB).read_bytes()))
        holder = mount_of(real, parse_mounts(os.fsdecode(Path(MOUNT_TABLE).read_bytes())))
        # Resolving an unrelated entry could wait for a file server that does not respond.
        related = (each for each in listed if is_within(written, each) or is_within(real, each))
        above = [each for each in map(os.path.realpath, related) if is_within(real, each)]
    except OSError, ValueError:
        return None
    point = max(above, key=len, default=None)
    return None if point is None or (holder and is_within(holder.point, point)) else point


def describe_missing_mount(point: str) -> tuple[str, str]:
    """Return the problem and its remedy."""
    return (
        f"{FSTAB} lists the mount point {point}, but nothing is mounted there",
        f"Mount {point}. If the data does not belong on that disk, remove the entry, or choose "
        "a directory outside it.",
    )


def _mount_points(table: str) -> list[str]:
    """Return the mount points of the disks in an fstab(5), except for `/`."""
    points = []
    for line in table.split("\n"):
        match line.split():
            case [device, point, kind, *_] if device[0] != "#" and kind not in _NO_DISKS:
                points.append(point.replace(r"\040", " ").replace(r"\011", "\t").rstrip("/"))
    return [each for each in points if each.startswith("/")]
