"""Memory of a virtual machine is not there until it is touched, and then the guest pays for it.

Hypervisors take back what a guest has freed. The first write to such a page costs a trip to the
host: 0.4 to 1.9 CPU-seconds per GB of new page cache instead of 0.24, charged to whichever broker
happens to write. Where memory is real this costs a moment and changes nothing.
"""

import os
import tempfile
from pathlib import Path

_CHUNK = bytes(1 << 20)


def touch(size_bytes: int, directory: Path | None = None) -> None:
    """Have `size_bytes` of page cache backed by the host, and free them for the next file.

    By way of a file on the brokers' disk: memory that a process has had for itself is no cheaper
    to the page cache afterwards, but dearer (1.4 CPU-seconds per GB).
    """
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        for position in range(0, size_bytes, len(_CHUNK)):
            os.pwrite(file.fileno(), _CHUNK, position)
