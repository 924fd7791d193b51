"""The system calls that make data durable. All of them block.

On macOS fsync(2) only hands the data to the drive, whose cache a loss of power empties; it takes
F_FULLFSYNC to flush that, too.
"""

import errno
import fcntl
import os
from contextlib import suppress

_NOT_SUPPORTED = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY)


def sync(fd: int) -> None:
    """Data and metadata of a file or a directory."""
    full_fsync = getattr(fcntl, "F_FULLFSYNC", None)
    if full_fsync is not None:
        try:
            fcntl.fcntl(fd, full_fsync)
        except OSError as error:
            if error.errno not in _NOT_SUPPORTED:  # as by file systems on a network
                raise
        else:
            return
    os.fsync(fd)


def sync_data(fd: int) -> None:
    """The data, and of the metadata what it takes to read them."""
    if hasattr(os, "fdatasync") and not hasattr(fcntl, "F_FULLFSYNC"):
        os.fdatasync(fd)
    else:
        sync(fd)


def sync_path(path: str) -> None:
    """A file or a directory by its name."""
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        sync(fd)
    finally:
        os.close(fd)


def sync_if_there(path: str) -> None:
    """The same, unless it has gone."""
    with suppress(FileNotFoundError):
        sync_path(path)
