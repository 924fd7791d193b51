"""Reads the process's mount table, which has the format of /proc/self/mountinfo (see proc(5))."""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

MOUNT_TABLE: Final = "/proc/self/mountinfo"

#: Docker, Podman and nerdctl name an anonymous volume with 64 random digits, and keep its files in
#: `_data`. On Kubernetes, containerd keeps such a volume in the directory of its container. So
#: does CRI-O with `image_volumes = "bind"`; by default it mounts nothing.
_ANONYMOUS_ROOT: Final = re.compile(
    r"/[0-9a-f]{64}/(_data|(volumes|userdata/mounts)/[0-9a-f]{64})$"
)
#: The kubelet keeps the volumes that it deletes with their pod in a directory for each kind.
_POD_VOLUME_ROOT: Final = re.compile(r"/volumes/kubernetes\.io~(empty-dir|configmap|git-repo)/")


class Mount(NamedTuple):
    """One line of a mount table.

    Attributes:
        point: The path at which the container sees the mount.
        root: The mounted directory, as a path within its file system.
    """

    point: str
    root: str
    file_system: str
    is_read_only: bool

    @property
    def is_in_memory(self) -> bool:
        return self.file_system in ("tmpfs", "ramfs")

    @property
    def is_anonymous(self) -> bool:
        """Whether the container engine has created this volume without a name."""
        return _ANONYMOUS_ROOT.search(self.root) is not None

    @property
    def outlives_pod(self) -> bool:
        """Whether this volume of a pod is a claim, or something else that survives the pod.

        A claim can be a whole disk, a network share or any directory of the host, so only the other
        kinds of volume can be recognized.
        """
        return not (self.is_in_memory or self.is_anonymous or _POD_VOLUME_ROOT.search(self.root))


def parse_mounts(table: str) -> list[Mount]:
    """Return the mounts in the order in which they were made, without the container's own root."""
    mounts = []
    for line in table.split("\n"):
        before, _, after = line.partition(" - ")
        fields = before.split(" ")
        if len(fields) > 5 and after and fields[4] != "/":
            file_system, is_read_only = after.partition(" ")[0], "ro" in fields[5].split(",")
            mounts.append(Mount(_unescape(fields[4]), fields[3], file_system, is_read_only))
    return mounts


def mount_of(path: str, mounts: Sequence[Mount]) -> Mount | None:
    """Return the mount that holds `path`, or None if the container's own file system holds it.

    A later mount hides the earlier ones at and below its mount point.
    """
    return next((each for each in reversed(mounts) if is_within(path, each.point)), None)


def is_within(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory}/")


def _unescape(field: str) -> str:
    return re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), field)
