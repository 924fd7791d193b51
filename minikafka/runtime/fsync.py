"""Blocking system calls that flush data to the storage device.

On macOS, fsync(2) only passes the data to the drive's cache, which is lost on power failure. These
functions therefore use F_FULLFSYNC where it is available.
"""

import errno
import fcntl
import os
from contextlib import suppress

_NOT_SUPPORTED = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY)


def sync(fd: int) -> None:
    """Flush the data and metadata of an open file or directory."""
    full_fsync = getattr(fcntl, "F_FULLFSYNC", None)
    if full_fsync is not None:
        try:
            fcntl.fcntl(fd, full_fsync)
        except OSError as error:
            if error.errno not in _NOT_SUPPORTED:  # Network file systems lack F_FULLFSYNC.
                raise
        else:
            return
    os.fsync(fd)


def sync_data(fd: int) -> None:
    """Flush a file's data, and only the metadata that is needed to read the data back."""
    if hasattr(os, "fdatasync") and not hasattr(fcntl, "F_FULLFSYNC"):
        os.fdatasync(fd)
    else:
        sync(fd)


def sync_path(path: str) -> None:
    """Flush the file or directory at `path`."""
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        sync(fd)
    finally:
        os.close(fd)


def sync_if_exists(path: str) -> None:
    with suppress(FileNotFoundError):
        sync_path(path)
