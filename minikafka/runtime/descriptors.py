"""Divides the process's file descriptor limit among log files and connections.

See docs/design/requests.md#file-descriptors.
"""

import errno
import os
from typing import Final, NamedTuple

from minikafka.runtime.system import descriptor_limits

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
    limit = descriptor_limits()[0]
    shares = (limit // 4, limit // 16, 16 + limit // 32, 8 + limit // 64)
    clients = limit - sum(shares) - METADATA_FILES - 48
    return DescriptorShares(limit, *shares, max(clients, 8))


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
