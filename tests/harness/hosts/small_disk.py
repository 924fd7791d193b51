"""A small file system that a test can fill up. Mounting it needs root."""

import errno
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

PAGE_BYTES = 4096
SETTLING_S = 0.5


class SmallDisk:
    """A mounted file system whose free space is controlled by a filler file."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._filler = path / "filler"

    @property
    def free_bytes(self) -> int:
        status = os.statvfs(self.path)
        return status.f_bavail * status.f_frsize

    def fill(self, leave_bytes: int = 0) -> None:
        """Use up all but about `leave_bytes`, including space that the broker frees meanwhile."""
        settled = time.monotonic() + SETTLING_S
        with self._filler.open("ab") as filler:
            while time.monotonic() < settled:
                rest = self.free_bytes - leave_bytes
                if rest < PAGE_BYTES:
                    time.sleep(0.02)
                    continue
                try:
                    os.posix_fallocate(filler.fileno(), os.fstat(filler.fileno()).st_size, rest)
                except OSError as error:
                    if error.errno != errno.ENOSPC:  # ENOSPC means that another writer was faster.
                        raise
                settled = time.monotonic() + SETTLING_S

    def exhaust(self) -> None:
        """Write until the disk refuses. Unlike `fill`, this also takes the blocks kept for root."""
        with self._filler.open("ab", buffering=0) as filler:
            for size in (1 << 20, PAGE_BYTES):
                with suppress(OSError):
                    while True:
                        filler.write(bytes(size))

    def empty(self) -> None:
        """Free the space that `fill` has used."""
        self._filler.unlink()


@contextmanager
def small_disk(path: Path, size_bytes: int, kind: str = "tmpfs") -> Iterator[SmallDisk]:
    """Mount a tmpfs or ext4 at `path`. Skip the test if mounting is not permitted."""
    path.mkdir(parents=True)
    mount = ["mount", "-t", "tmpfs", "-o", f"size={size_bytes}", "tmpfs", str(path)]
    try:
        if kind == "ext4":
            image = path.with_suffix(".image")
            make = ["mkfs.ext4", "-q", "-b", "4096", str(image), f"{size_bytes >> 10}k"]
            subprocess.run(make, capture_output=True, check=True)
            mount = ["mount", "-o", "loop", str(image), str(path)]
        done = subprocess.run(mount, capture_output=True, text=True, check=False)
    except FileNotFoundError as error:
        pytest.skip(f"there is no {error.filename} here")
    if done.returncode:
        pytest.skip(f"a file system cannot be mounted here: {done.stderr.strip()}")
    try:
        yield SmallDisk(path)
    finally:
        subprocess.run(["umount", "-l", str(path)], check=True)
