"""An ext4 file system on an emulated device that is as slow as a small cloud volume.

nbdkit serves an image file at a limited rate, nbdfuse presents it as a file, and a loop device
turns that file into a block device. The kernel's page cache therefore works as on a real disk.
"""

import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness.waiting import wait_until

_SIZE_BYTES = 8 << 30
_BYTES_PER_S = 125_000_000
_BURST_S = 2
_LATENCY = "1ms"
_MAX_DIRTY_BYTES = 200_000_000
_PROGRAMS = ("nbdkit", "nbdfuse", "fusermount3", "mkfs.ext4", "losetup")


def why_unavailable() -> str | None:
    """Return why this machine cannot emulate a slow disk, or None if it can."""
    if sys.platform != "linux" or os.geteuid() != 0:
        return "the slow disk needs root on Linux"
    if not all(map(shutil.which, _PROGRAMS)):
        return "the slow disk needs the packages nbdkit, libnbd-bin, fuse3 and e2fsprogs"
    if not all(os.access(device, os.W_OK) for device in ("/dev/fuse", "/dev/loop-control")):
        return "the slow disk needs /dev/fuse and /dev/loop-control"
    if not any(Path("/sys/class/bdi").glob("*/max_bytes")):
        return "the slow disk needs Linux 6.2 or later"
    return None


@dataclass(frozen=True)
class SlowDisk:
    """A slow file system that is mounted at `path`, and the nbdkit process that serves it."""

    path: Path
    server: subprocess.Popen[bytes]

    def settle(self) -> None:
        """Write all dirty pages, and wait until the device allows a full burst again."""
        _run("sync", "--file-system", self.path)
        time.sleep(_BURST_S)

    def evict(self, files: Iterable[Path]) -> None:
        """Remove the files from the page cache."""
        for path in files:
            with path.open("rb") as file:
                os.fsync(file.fileno())
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    @contextmanager
    def stalled(self) -> Iterator[None]:
        """Let the device complete no operation during the block."""
        try:
            self.server.send_signal(signal.SIGSTOP)
            yield
        finally:
            self.server.send_signal(signal.SIGCONT)


@contextmanager
def slow_disk(directory: Path) -> Iterator[SlowDisk]:
    """Create `directory` and mount a slow disk inside it. Both are removed after the block."""
    image, exported, mounted = directory / "image", directory / "fuse", directory / "mounted"
    with ExitStack() as stack:
        exported.mkdir(parents=True)
        stack.callback(shutil.rmtree, directory)
        mounted.mkdir()
        with image.open("wb") as file:
            file.truncate(_SIZE_BYTES)
        _run("mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", image)
        # The socket has a relative path, because an absolute one may exceed the limit of 108 bytes.
        arguments = ["--foreground", "--unix", "socket", "--filter=rate", "--filter=delay"]
        arguments += ["file", image.name, f"rate={8 * _BYTES_PER_S}", f"burstiness={_BURST_S}"]
        arguments += [f"rdelay={_LATENCY}", f"wdelay={_LATENCY}"]
        server = stack.enter_context(_daemon(directory, "nbdkit", *arguments))
        stack.enter_context(_daemon(directory, "nbdfuse", f"{exported}/disk", "--unix", "socket"))
        stack.callback(_run, "fusermount3", "-u", "-z", exported)
        device = _run("losetup", "--find", "--show", "--direct-io=on", exported / "disk")
        stack.callback(_run, "losetup", "--detach", device)
        stack.enter_context(_page_cache_limits(device))
        _run("mount", device, mounted)
        stack.callback(_run, "umount", mounted)
        yield SlowDisk(mounted, server)


@contextmanager
def _daemon(directory: Path, program: str, *arguments: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run nbdkit or nbdfuse, which write their pid file when they are ready."""
    ready = directory / f"{program}.pid"
    command = [program, "--pidfile", str(ready), *arguments]
    # In a session of its own, the program survives Ctrl-C until the disk has been unmounted.
    with subprocess.Popen(command, cwd=directory, start_new_session=True) as process:
        try:
            wait_until(lambda: ready.exists() or process.poll() is not None, what=program)
            if process.returncode is not None:
                raise subprocess.CalledProcessError(process.returncode, command)
            yield process
        finally:
            process.kill()


@contextmanager
def _page_cache_limits(device: str) -> Iterator[None]:
    """Limit the device's dirty pages as on a machine with little memory."""
    limits = Path("/sys/block", Path(device).name, "bdi")
    # The kernel stores max_bytes as max_ratio, and keeps the limits of a detached loop device.
    kept = [limits / name for name in ("read_ahead_kb", "strict_limit", "max_ratio")]
    before = {path: path.read_text() for path in kept}
    try:
        (limits / "read_ahead_kb").write_text("128")
        (limits / "strict_limit").write_text("1")
        (limits / "max_bytes").write_text(str(_MAX_DIRTY_BYTES))
        yield
    finally:
        for path, value in before.items():
            path.write_text(value)


def _run(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True).strip()
