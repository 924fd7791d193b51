"""Real file systems on the drives, and what the machine needs for them."""

import ctypes
import os
import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from random import Random
from typing import NamedTuple

from harness.waiting import wait_until

from long_runs.power_cuts.drives import Drives, libc
from long_runs.power_cuts.fuse import BLOCK_BYTES

_WRITE_AND_WAIT = 7  # These are the three flags of sync_file_range.


class FileSystem(NamedTuple):
    """A kind of file system, with the options and the Debian package of its mkfs."""

    name: str
    mkfs_options: str
    package: str


FILE_SYSTEMS = (
    FileSystem("ext4", "-qF -b 4096 -E lazy_itable_init=0,lazy_journal_init=0", "e2fsprogs"),
    FileSystem("xfs", "-qf", "xfsprogs"),
    FileSystem("btrfs", "-qf", "btrfs-progs"),
)


class CommandFailed(Exception):
    """A command of the operating system has failed, which is no fault of the nodes."""


def missing_requirements() -> list[str]:
    """Return a phrase for each privilege, device or program that this machine lacks."""
    if sys.platform != "linux":
        return ["Linux"]
    missing = [] if os.geteuid() == 0 else ["root, to mount file systems"]
    modules = {"/dev/fuse": "fuse", "/dev/loop-control": "loop"}
    missing += [
        f"{device} (modprobe {module})"
        for device, module in modules.items()
        if not Path(device).exists()
    ]
    packages = {"mount": "mount", "losetup": "mount", "setpriv": "util-linux"}
    packages |= {f"mkfs.{each.name}": each.package for each in FILE_SYSTEMS}
    missing += [
        f"{program} (apt-get install {package})"
        for program, package in packages.items()
        if shutil.which(program) is None
    ]
    return missing


def _run(*command: str | Path) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise CommandFailed(f"`{' '.join(map(str, command))}` failed: {done.stderr.strip()}")
    return done.stdout


class Disk:
    """A file system on a loop device on one of the drives."""

    def __init__(self, drives: Drives, number: int, file_system: FileSystem, path: Path) -> None:
        self.number = number
        self.path = path
        self._drives = drives
        self._file_system = file_system

    def format_and_mount(self) -> None:
        name, options, _ = self._file_system
        _run(f"mkfs.{name}", *options.split(), self._drives.erase(self.number))
        self.path.mkdir()
        self._mount()

    def _mount(self) -> None:
        drive = self._drives.path(self.number)
        _run("mount", "-t", self._file_system.name, "-o", "loop", drive, self.path)

    def unmount(self) -> None:
        """Unmount the file system if it is mounted, which also frees its loop device."""

        def is_released() -> bool:
            # A mount that Ctrl-C has interrupted can still take effect.
            if self.path.is_mount():
                _run("umount", self.path)
            return not _run("losetup", "--associated", self._drives.path(self.number))

        wait_until(is_released, what=f"the loop device of {self.path} to be free")

    def reboot(self, random: Random) -> None:
        """Mount what the drive has kept after a cut. The kernel replays the journal."""
        self.unmount()
        self._drives.power_on(self.number, random)
        self._mount()

    def write_back(self, random: Random) -> None:
        """Write some dirty pages and perhaps commit the journal, as a kernel may at any moment."""
        share, commits = random.choice((0, 0.3, 0.7)), random.random() < 0.7
        for directory, _, names in os.walk(self.path):
            for name in names:
                if random.random() < share:
                    with suppress(FileNotFoundError):
                        _write_back_some(Path(directory, name), random)
        if commits:
            with (self.path / "neighbor").open("ab", buffering=0) as file:
                file.write(b"Another program flushes its own file.\n")
                os.fsync(file.fileno())


def _write_back_some(path: Path, random: Random) -> None:
    with path.open("rb") as file:
        size = os.fstat(file.fileno()).st_size
        start = random.choice((0, 0, max(0, size - BLOCK_BYTES), random.randint(0, size)))
        length = random.choice((0, 0, random.randint(0, size)))  # 0 means up to the end.
        span = ctypes.c_int64(start), ctypes.c_int64(length)
        libc("sync_file_range", file.fileno(), *span, _WRITE_AND_WAIT)
