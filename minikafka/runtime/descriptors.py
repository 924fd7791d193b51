"""Divides the process's file descriptor limit among log files and connections (ADR 42)."""

import errno
import os
from contextlib import suppress
from resource import RLIM_INFINITY, RLIMIT_NOFILE, getrlimit, setrlimit
from typing import Final, NamedTuple

_LIMIT_MAX: Final = 1 << 20
_MACOS_OPEN_MAX: Final = 10_240
"""macOS reports an unlimited hard limit, but may reject a soft limit above this value."""
METADATA_FILES: Final = 8


class DescriptorShares(NamedTuple):
    """The maximum number of file descriptors for each purpose.

    The remainder is reserved for the node's outgoing connections, its listening sockets, and files
    that are opened briefly.
    """

    limit: int
    log_files: int
    duplicates: int
    """The number of duplicated socket descriptors that may be open for sendfile."""
    to_controller: int
    between_brokers: int
    """The number of connections that an inter-broker listener may accept in addition to the limit
    for client connections.
    """
    clients: int


def descriptor_shares() -> DescriptorShares:
    """Divide the process's current file descriptor limit among its uses."""
    limit = _bounded(getrlimit(RLIMIT_NOFILE)[0])
    shares = (limit // 4, limit // 16, 16 + limit // 32, 8 + limit // 64)
    clients = limit - sum(shares) - METADATA_FILES - 48
    return DescriptorShares(limit, *shares, max(clients, 8))


def raise_descriptor_limit() -> None:
    """Raise the soft limit on open files to the hard limit, as the JVM does.

    The usual soft limit of 1,024 only exists to protect programs that use `select`.
    """
    soft, hard = getrlimit(RLIMIT_NOFILE)
    for wanted in (_bounded(hard), min(_bounded(hard), _MACOS_OPEN_MAX)):
        with suppress(ValueError, OSError):  # On failure, the current limit stays in effect.
            if wanted > _bounded(soft):
                setrlimit(RLIMIT_NOFILE, (wanted, hard))
            return


def _bounded(limit: int) -> int:
    return _LIMIT_MAX if limit == RLIM_INFINITY else min(limit, _LIMIT_MAX)


def has_free_descriptor() -> bool:
    """Return whether the process can open another file right now."""
    try:
        os.close(os.open(os.devnull, os.O_RDONLY))
    except OSError as error:
        return not lacks_descriptors(error)
    return True


def lacks_descriptors(error: BaseException) -> bool:
    """Return whether `error` means that the process or the system is out of file descriptors.

    This condition is temporary and does not indicate a disk failure.
    """
    return isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE)
