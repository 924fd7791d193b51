"""Finds the block devices that store a directory on Linux.

Files on btrfs and overlayfs report an anonymous device, so the mount table must be consulted.
"""

import os
import re
from contextlib import suppress
from glob import glob
from typing import NamedTuple


class _Mount(NamedTuple):
    """A line of /proc/self/mountinfo. `device` has the form `major:minor`."""

    device: str = ""
    point: str = ""
    kind: str = ""
    source: str = ""
    options: str = ""


def devices_of(directory: str, root: str = "") -> list[str]:
    """Return the folders in /sys of the block devices that may store a directory.

    A container cannot see where its own overlay is stored, so every device is a candidate there.
    """
    mount = _mount_of(os.path.realpath(directory), root)
    if mount.kind == "overlay" and (upper := re.search(r"upperdir=([^,]+)", mount.options)):
        mount = _mount_of(upper[1], root)
    if mount.kind == "overlay":
        return sorted(glob(f"{root}/sys/block/*"))
    if mount.kind == "btrfs":
        name = os.path.basename(os.path.realpath(mount.source))
        own = glob(f"{root}/sys/fs/btrfs/*/devices/{name}")
        members = os.path.dirname(own[0]) if own else f"{root}/sys/fs/btrfs/*/devices"
        return sorted(glob(f"{members}/*"))
    return glob(f"{root}/sys/dev/block/{mount.device}") if mount.device else []


def _mount_of(path: str, root: str) -> _Mount:
    found = _Mount()
    with suppress(OSError), open(f"{root}/proc/self/mountinfo", "rb") as file:
        for line in file:
            fields = [_unescape(field) for field in os.fsdecode(line).rstrip("\n").split(" ")]
            mount = _Mount(fields[2], fields[4], *fields[-3:])
            contains = f"{path}/".startswith(mount.point.rstrip("/") + "/")
            if contains and len(mount.point) >= len(found.point):
                found = mount
    return found


def _unescape(field: str) -> str:
    return re.sub(r"\\([0-7]{3})", lambda octal: chr(int(octal[1], 8)), field)
