"""Tells a disk that is working through a backlog from one that has stopped.

A system call does not report its progress, so two other signs are used. One is that a small write
to the same directory can be flushed. That write may itself be queued behind the backlog, so on
Linux it also counts if the block device is constantly busy and keeps completing writes.

A sync(2) that waits for another file system is thus no stall, although it delays later checkpoints.

See docs/design/disks.md#stalled-disks.
"""

import os
from contextlib import suppress
from threading import Thread
from typing import Final, NamedTuple

from minikafka.runtime.clock import real_time_s
from minikafka.runtime.disk.block_devices import devices_of
from minikafka.runtime.system import OPEN_FLAGS, native_path, pwrite, sync_data

PROBE_FILE: Final = ".disk-probe"
_BUSY_SHARE: Final = 0.8


class DeviceCounters(NamedTuple):
    """The statistics of a block device at the monotonic time `at_s`."""

    at_s: float
    write_count: int
    busy_s: float

    def shows_progress_since(self, earlier: DeviceCounters) -> bool:
        """Return whether the device has completed writes while it had a backlog. If the device
        has time to spare, a call that hangs is not waiting for its turn.
        """
        is_busy = self.busy_s - earlier.busy_s >= _BUSY_SHARE * (self.at_s - earlier.at_s)
        return is_busy and self.write_count != earlier.write_count


class DiskProgress:
    """Checks the disk of one directory, without ever waiting for that disk."""

    def __init__(self, directory: str) -> None:
        self._directory = directory
        self._probe: Thread | None = None
        self._devices: list[str] = []
        self._counters: dict[str, DeviceCounters] = {}

    def check(self) -> bool:
        """Return whether the disk has made progress since the previous call. The first call has
        no evidence against the disk, and returns True.
        """
        if self._probe is None or not self._probe.is_alive():
            self._probe = Thread(target=self._write_probe, name="minikafka-probe", daemon=True)
            with suppress(RuntimeError):  # The process has reached its limit of threads.
                self._probe.start()
            return True
        earlier, self._counters = self._counters, _read_counters(self._devices)
        return any(
            device in earlier and counters.shows_progress_since(earlier[device])
            for device, counters in self._counters.items()
        )

    def _write_probe(self) -> None:
        path = native_path(f"{self._directory}/{PROBE_FILE}")
        with suppress(OSError):  # A disk that reports an error is not stalled.
            self._devices = self._devices or devices_of(self._directory)
            fd = os.open(path, os.O_WRONLY | os.O_CREAT | OPEN_FLAGS, 0o600)
            try:
                pwrite(fd, b"\n", 0)
                sync_data(fd)
            finally:
                os.close(fd)
                os.unlink(path)


def _read_counters(devices: list[str]) -> dict[str, DeviceCounters]:
    """Read the devices' statistics, which Linux describes in Documentation/block/stat.rst."""
    found = {}
    for device in devices:
        with suppress(OSError, ValueError, IndexError), open(f"{device}/stat", "rb") as file:
            fields = file.read().split()
            found[device] = DeviceCounters(real_time_s(), int(fields[4]), int(fields[9]) / 1000)
    return found
