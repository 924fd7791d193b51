"""Reports the resource usage of this process. Some values are only available on Linux."""

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from mmap import PAGESIZE
from pathlib import Path
from typing import NamedTuple

from minikafka.runtime.system import descriptor_limits, memory_footprint_bytes


class ProcessUsage(NamedTuple):
    """The CPU time, memory and disk I/O that this process has used.

    `read_bytes` and `written_bytes` count I/O to the storage device, not to the page cache.
    """

    cpu_s: float
    max_descriptors: int
    resident_bytes: int | None
    read_bytes: int | None
    written_bytes: int | None


def process_usage() -> ProcessUsage:
    """Return the current resource usage of this process. This is safe to call from any thread."""
    resident_kib, io = _numbers_in("status").get("VmRSS"), _numbers_in("io")
    return ProcessUsage(
        cpu_s=time.process_time(),
        max_descriptors=descriptor_limits()[0],
        resident_bytes=resident_kib and resident_kib << 10,
        read_bytes=io.get("read_bytes"),
        written_bytes=io.get("write_bytes"),
    )


def private_memory_bytes(pid: int | None = None) -> int | None:
    """Return a process's resident memory without the page cache, or None if it is unknown.

    The default is this process. Other processes are visible only on Linux.
    """
    with suppress(OSError):  # This is not Linux, or no descriptor is available.
        _, resident, of_files, *_ = Path(f"/proc/{pid or 'self'}/statm").read_bytes().split()
        return (int(resident) - int(of_files)) * PAGESIZE
    return None if pid else memory_footprint_bytes()


def thread_cpu_s() -> float:
    return time.thread_time()


def thread_cpu_wait_s() -> float | None:
    """Return how long this thread has waited for a CPU, or None if the system cannot tell.

    The time includes throttling by a container's CPU limit.
    """
    with suppress(OSError, IndexError):  # Only Linux has the file, and a sandbox may empty it.
        return int(Path("/proc/thread-self/schedstat").read_bytes().split()[1]) / 1e9
    return None


@contextmanager
def open_descriptors() -> Iterator[Iterator[object]]:
    """Provide an iterator with one item for each open file descriptor of this process.

    Raises `OSError` if the descriptors cannot be listed.
    """
    with os.scandir("/dev/fd") as entries:
        next(entries, None)  # Skip one entry, because the listing itself uses a descriptor.
        yield entries


def _numbers_in(name: str) -> dict[str, int]:
    """Parse the `key: number` lines of a file in /proc/self."""
    with suppress(OSError):  # This is not Linux, or no descriptor is available.
        lines = map(bytes.split, Path("/proc/self", name).read_bytes().splitlines())
        return {w[0][:-1].decode(): int(w[1]) for w in lines if len(w) > 1 and w[1].isdigit()}
    return {}
