"""What this process uses of its machine. What only Linux tells is absent elsewhere."""

import os
import resource
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple


class ProcessUsage(NamedTuple):
    """`read_bytes` and `written_bytes` went to and from storage, not the page cache."""

    cpu_s: float
    max_descriptors: int
    resident_bytes: int | None
    read_bytes: int | None
    written_bytes: int | None


def process_usage() -> ProcessUsage:
    """As it is now; any thread may ask."""
    resident_kib, io = _numbers_in("status").get("VmRSS"), _numbers_in("io")
    return ProcessUsage(
        cpu_s=time.process_time(),
        max_descriptors=resource.getrlimit(resource.RLIMIT_NOFILE)[0],
        resident_bytes=resident_kib and resident_kib << 10,
        read_bytes=io.get("read_bytes"),
        written_bytes=io.get("write_bytes"),
    )


def thread_cpu_s() -> float:
    """The CPU time of the calling thread."""
    return time.thread_time()


def open_descriptors() -> Iterator[object]:
    """One item for each; they may be very many. Raises OSError."""
    with os.scandir("/dev/fd") as entries:
        next(entries, None)  # the listing has opened one itself
        yield from entries


def _numbers_in(name: str) -> dict[str, int]:
    """The lines `key: number` of a file in /proc/self."""
    with suppress(OSError):  # no Linux, or no descriptor is free
        lines = map(bytes.split, Path("/proc/self", name).read_bytes().splitlines())
        return {w[0][:-1].decode(): int(w[1]) for w in lines if len(w) > 1 and w[1].isdigit()}
    return {}
