"""Drives in memory that have a volatile write cache, and the process that serves them.

A cut suspends the nodes in the middle of a request to a drive. The drive keeps working, so that its
file system can be unmounted. It then forgets all that was written after the cut, and a random part
of the blocks that were written between the last flush of its cache and the cut.

The drives are mounted in a private namespace, and their server stays outside. However the run ends,
the kernel therefore unmounts them and frees their loop devices, and the server exits after that.
"""

import ctypes
import multiprocessing
import os
import select
import signal
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from multiprocessing.connection import Connection
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

from long_runs.power_cuts import fuse
from long_runs.power_cuts.fuse import BLOCK_BYTES

DRIVE_BYTES = 1 << 30
_CLONE_NEWNS = 0x20000
_MS_REC, _MS_PRIVATE = 1 << 14, 1 << 18
_MNT_DETACH = 2
_MFD_CLOEXEC = 1
_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434  # glibc has functions for them only since 2.36.


def libc(function: str, *arguments: object) -> int:
    """Call a function of the C library. Raises OSError if it fails.

    Portable builds of Python omit the newer system calls from `os` and `signal`.
    """
    result: int = getattr(ctypes.CDLL(None, use_errno=True), function)(*arguments)
    if result < 0:
        raise OSError(ctypes.get_errno(), f"{function}: {os.strerror(ctypes.get_errno())}")
    return result


class _Write(NamedTuple):
    position: int
    old: bytes
    new: bytes


class Drive:
    """An image file, with the writes that a power failure may undo."""

    size_bytes = DRIVE_BYTES

    def __init__(self, image: int, on_request: Callable[[Drive], None]) -> None:
        self._image = image
        self._on_request = on_request
        self._unflushed: list[_Write] = []
        self._count_at_cut: int | None = None

    def read(self, position: int, size_bytes: int) -> bytes:
        return os.pread(self._image, size_bytes, position)

    def write(self, position: int, data: bytes) -> None:
        self._on_request(self)
        self._unflushed.append(_Write(position, self.read(position, len(data)), data))
        os.pwrite(self._image, data, position)

    def flush(self) -> None:
        self._on_request(self)
        if self._count_at_cut is None:
            self._unflushed.clear()

    def power_off(self) -> None:
        if self._count_at_cut is None:
            self._count_at_cut = len(self._unflushed)

    def power_on(self, kept_share: float, random: Random) -> None:
        """Keep each block that was in the cache at the cut with the probability `kept_share`."""
        for write in reversed(self._unflushed):
            os.pwrite(self._image, write.old, write.position)
        for write in self._unflushed[: self._count_at_cut]:
            for at in range(0, len(write.new), BLOCK_BYTES):
                if random.random() < kept_share:
                    os.pwrite(self._image, write.new[at : at + BLOCK_BYTES], write.position + at)
        self._unflushed, self._count_at_cut = [], None

    def erase(self) -> None:
        self._unflushed, self._count_at_cut = [], None
        os.ftruncate(self._image, 0)
        os.ftruncate(self._image, self.size_bytes)


class _Server:
    """Answers the kernel's requests. Its other public methods are the commands of `Drives`."""

    def __init__(self, images: Sequence[int]) -> None:
        self._drives = [Drive(image, self._count_request) for image in images]
        self._victims: list[Drive] = []
        self._process_handles: list[int] = []
        self._requests_left = 0

    def serve(self, kernel: int, commands: Connection) -> None:
        os.setsid()  # The server must outlive Ctrl-C, because unmounting writes to the drives.
        try:
            commands.recv()  # /dev/fuse cannot be read before the mount.
        except EOFError:
            return
        sources = [kernel, commands.fileno()]
        while True:
            if commands.fileno() in select.select(sources, [], [])[0]:
                try:
                    name, *arguments = commands.recv()
                    commands.send(getattr(self, name)(*arguments))
                except EOFError, ConnectionError:
                    sources = [kernel]
            elif not fuse.serve_request(kernel, self._drives):
                return

    def schedule_cut(self, numbers: Sequence[int], pids: Sequence[int], request_count: int) -> None:
        self._victims = [self._drives[number] for number in numbers]
        self._process_handles = [libc("syscall", _PIDFD_OPEN, pid, 0) for pid in pids]
        self._requests_left = request_count

    def _count_request(self, drive: Drive) -> None:
        if drive in self._victims:
            self._requests_left -= 1
            if self._requests_left <= 0:
                self.cut()

    def cut(self) -> None:
        for handle in self._process_handles:
            # Unlike a killed process, a suspended one does not close its connections.
            with suppress(ProcessLookupError):
                libc("syscall", _PIDFD_SEND_SIGNAL, handle, signal.SIGSTOP, None, 0)
            os.close(handle)
        for drive in self._victims:
            drive.power_off()
        self._victims, self._process_handles = [], []

    def is_cut(self) -> bool:
        return not self._victims

    def power_on(self, number: int, kept_share: float, seed: float) -> None:
        self._drives[number].power_on(kept_share, Random(seed))

    def erase(self, number: int) -> None:
        self._drives[number].erase()


class Drives:
    """The run's side of the drives, which are numbered from 0."""

    def __init__(self, directory: Path, images: Sequence[int], server: Connection) -> None:
        self._directory = directory
        self._images = images
        self._server = server

    def path(self, number: int) -> Path:
        """Return the file that is the drive, for a loop device."""
        return self._directory / str(number)

    def erase(self, number: int) -> Path:
        """Erase a drive, and return a path at which mkfs can write to it without its cache."""
        self._ask("erase", number)
        return Path(f"/proc/{os.getpid()}/fd/{self._images[number]}")

    def schedule_cut(self, numbers: Sequence[int], pids: Sequence[int], request_count: int) -> None:
        """Cut the power of drives and processes at the `request_count`th write or flush."""
        self._ask("schedule_cut", numbers, pids, request_count)

    def cut(self) -> None:
        """Carry out the scheduled cut now, unless it has happened."""
        self._ask("cut")

    def is_cut(self) -> bool:
        return bool(self._ask("is_cut"))

    def power_on(self, number: int, random: Random) -> None:
        """Restore the power of an unmounted drive, which loses none, some or all of its cache."""
        self._ask("power_on", number, random.choice((0, 0.5, 0.9, 1)), random.random())

    def _ask(self, *command: object) -> Any:
        self._server.send(command)
        return self._server.recv()


@contextmanager
def served_drives(directory: Path, count: int) -> Iterator[Drives]:
    """Move this process into a mount namespace of its own, and mount drives at `directory`.

    This forks, so call it before the process has threads.
    """
    images = [libc("memfd_create", b"drive", _MFD_CLOEXEC) for _ in range(count)]
    kernel = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK)
    ours, theirs = multiprocessing.Pipe()
    if os.fork() == 0:
        try:
            ours.close()
            _Server(images).serve(kernel, theirs)
        except Exception:  # noqa: BLE001  # The child must not return into its parent's code.
            traceback.print_exc()
        finally:
            os._exit(0)
    theirs.close()
    with ours, ExitStack() as stack:
        libc("unshare", _CLONE_NEWNS)
        libc("mount", None, b"/", None, _MS_REC | _MS_PRIVATE, None)
        options = f"fd={kernel},rootmode=40000,user_id=0,group_id=0"
        libc("mount", b"power-cuts", bytes(directory), b"fuse", 0, options.encode())
        stack.callback(libc, "umount2", bytes(directory), _MNT_DETACH)
        os.close(kernel)
        ours.send("mounted")
        yield Drives(directory, images, ours)
