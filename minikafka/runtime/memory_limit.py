"""Finds out how much memory this process may use.

See docs/design/requests.md#the-memory-limit.
"""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import Final, NamedTuple

from minikafka.runtime.system import physical_memory_bytes

_ROOT: Final = Path("/")
_NO_LIMIT_BYTES: Final = 1 << 62
"""Version 1 of control groups shows a number just below 2**63 if a group has no limit."""
_LIMIT_FILES: Final = {
    "cgroup": ("memory.limit_in_bytes",),
    "cgroup2": ("memory.max", "memory.high"),
}
_USUAL_MOUNT_POINTS: Final = {"cgroup": "/sys/fs/cgroup/memory", "cgroup2": "/sys/fs/cgroup"}


class MemoryLimit(NamedTuple):
    """An amount of memory, and a phrase for the operator that says where it comes from."""

    size_bytes: int
    source: str


def memory_limit(root: Path = _ROOT, pid: int | None = None) -> MemoryLimit | None:
    """Return the smallest of physical memory and the limits of a process's control groups.

    The default is this process. Swap does not count. The result is None if no limit is known.
    """
    # In an LXC container, only /proc/meminfo may show the container's limit.
    totals = [kib << 10 for kib in _values_of("MemTotal:", root / "proc/meminfo")]
    sizes = filter(None, (physical_memory_bytes(), *totals))
    physical = [MemoryLimit(size, "physical memory") for size in sizes]
    return min(
        [*physical, *control_group_limits(root, pid)], key=lambda each: each[0], default=None
    )


def control_group_limits(root: Path = _ROOT, pid: int | None = None) -> Iterator[MemoryLimit]:
    """Yield the memory limits of a process's control group and of its visible ancestors.

    `memory.high` counts as a limit, because the kernel nearly stops a process that stays above it.
    """
    for file_system, group in _groups_of(root, pid):
        for directory in _directories(root, file_system, group, pid or os.getpid()):
            for path in (directory / name for name in _LIMIT_FILES[file_system]):
                yield from _limits([int(line) for line in lines_of(path) if line.isdecimal()], path)
            if file_system == "cgroup":  # This includes the ancestors that a container cannot see.
                path = directory / "memory.stat"
                yield from _limits(_values_of("hierarchical_memory_limit", path), path)


def lines_of(path: Path) -> list[str]:
    """Return the lines of one of the kernel's files, or none if it cannot be read."""
    with suppress(OSError):  # Kernels and containers differ in the files that they offer.
        return os.fsdecode(path.read_bytes()).split("\n")
    return []


def _limits(sizes: list[int], path: Path) -> Iterator[MemoryLimit]:
    return (MemoryLimit(size, str(path)) for size in sizes if 0 < size < _NO_LIMIT_BYTES)


def _values_of(key: str, path: Path) -> list[int]:
    return [int(found[1]) for line in lines_of(path) if (found := re.match(rf"{key} +(\d+)", line))]


def _groups_of(root: Path, pid: int | None) -> Iterator[tuple[str, PurePosixPath]]:
    """Yield the file system type and a process's group for each hierarchy that can limit it."""
    for line in lines_of(root / f"proc/{pid or 'self'}/cgroup"):
        controllers, _, group = line.partition(":")[2].partition(":")
        if line.startswith("0::"):
            yield "cgroup2", PurePosixPath(group)
        elif "memory" in controllers.split(","):
            yield "cgroup", PurePosixPath(group)


def _directories(root: Path, file_system: str, group: PurePosixPath, pid: int) -> Iterator[Path]:
    """Yield the directories of a control group and its ancestors, in each mount that shows them."""
    for top, mount_point in _mounts(root, file_system):
        mounted = root / mount_point.lstrip("/")
        if (below := _path_in_mount(mounted, top, group, pid)) is not None:
            yield from (mounted / each for each in (below, *below.parents))


def _path_in_mount(
    mounted: Path, top: PurePosixPath, group: PurePosixPath, pid: int
) -> PurePosixPath | None:
    """Return the path of `group` in a mount of the group `top`, or None if it is not in there."""
    if group.is_relative_to(top):
        below = group.relative_to(top)
        return None if ".." in below.parts else below
    if set(top.parts[1:]) == {".."} and ".." not in group.parts:
        # The mount is older than the process's cgroup namespace, which hides the names in between.
        with suppress(OSError):
            for directory in mounted.glob("/".join("*" * len(top.parts[1:]))):
                own = directory.joinpath(*group.parts[1:])
                if str(pid) in lines_of(own / "cgroup.procs"):
                    return PurePosixPath(*own.relative_to(mounted).parts)
    return None


def _mounts(root: Path, file_system: str) -> Iterator[tuple[PurePosixPath, str]]:
    """Yield the topmost group and the mount point of each mount of a hierarchy."""
    lines = lines_of(root / "proc/self/mountinfo")
    if not lines:
        yield PurePosixPath("/"), _USUAL_MOUNT_POINTS[file_system]
    for line in lines:
        mount, _, source = line.partition(" - ")
        kind, *_, options = f"{source} ".split(" ", 2)
        if kind == file_system and (kind == "cgroup2" or "memory" in options.strip().split(",")):
            top, mount_point = map(_unescaped, mount.split(" ")[3:5])
            yield PurePosixPath(top), mount_point


def _unescaped(path: str) -> str:
    """Decode the octal escapes with which the kernel writes spaces and backslashes in a mount."""
    return re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), path)
