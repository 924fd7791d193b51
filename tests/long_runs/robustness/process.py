"""Reads the resource usage of a process from /proc."""

from pathlib import Path


def rss_kib(pid: int) -> int:
    """Return the resident memory of a process in KiB."""
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1])
    raise ProcessLookupError(pid)


def descriptor_count(pid: int) -> int:
    """Return the number of open file descriptors, including sockets."""
    return sum(1 for _ in Path(f"/proc/{pid}/fd").iterdir())


def descriptor_targets(pid: int) -> list[str]:
    """Return what the open file descriptors refer to."""
    return sorted(str(link.resolve()) for link in Path(f"/proc/{pid}/fd").iterdir())


def available() -> bool:
    """Return whether this system has /proc."""
    return Path("/proc/self/status").exists()
