"""Touches memory before a measurement, so that a virtual machine's page faults do not distort it.

A hypervisor reclaims the memory that its guest has freed. The first write to such a page is slow:
filling the page cache then costs 0.4 to 1.9 CPU-seconds per GB instead of 0.24, and that time is
charged to the broker that writes. On physical hardware, touching memory takes a moment and has no
effect.
"""

import tempfile
from pathlib import Path

from minikafka.runtime.system import pwrite

_CHUNK = bytes(1 << 20)


def touch(size_bytes: int, directory: Path | None = None) -> None:
    """Write and delete a file of `size_bytes`, so that the next file reuses its page cache memory.

    The file must be on the brokers' disk. Touching anonymous memory instead does not help: it
    raises the later cost of filling the page cache to 1.4 CPU-seconds per GB.
    """
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        for position in range(0, size_bytes, len(_CHUNK)):
            pwrite(file.fileno(), _CHUNK, position)
