"""The file descriptors of the process: how many it may have, and who gets them (ADR 42)."""

import errno
import os
from contextlib import suppress
from resource import RLIM_INFINITY, RLIMIT_NOFILE, getrlimit, setrlimit
from typing import Final, NamedTuple

_MOST: Final = 1 << 20
_MACOS_OPEN_MAX: Final = 10_240
"""macOS calls the hard limit unlimited, and may refuse a soft one above this."""
METADATA_FILES: Final = 8


class DescriptorShares(NamedTuple):
    """How many descriptors each use may hold at a time.

    What they leave is for the node itself: its connections to others, its ports, and files that
    are open for a moment.
    """

    limit: int
    log_files: int
    duplicates: int
    """Of sockets, for sendfile."""
    to_controller: int
    between_brokers: int
    """What a listener between brokers gets beyond `clients`."""
    clients: int


def descriptor_shares() -> DescriptorShares:
    """By the limit as it is now."""
    limit = _bounded(getrlimit(RLIMIT_NOFILE)[0])
    shares = (limit // 4, limit // 16, 16 + limit // 32, 8 + limit // 64)
    clients = limit - sum(shares) - METADATA_FILES - 48
    return DescriptorShares(limit, *shares, max(clients, 8))


def raise_descriptor_limit() -> None:
    """Raise the soft limit to the hard one, as the JVM does: 1,024 is meant for `select`."""
    soft, hard = getrlimit(RLIMIT_NOFILE)
    for wanted in (_bounded(hard), min(_bounded(hard), _MACOS_OPEN_MAX)):
        with suppress(ValueError, OSError):  # then the shares go by the limit that there is
            if wanted > _bounded(soft):
                setrlimit(RLIMIT_NOFILE, (wanted, hard))
            return


def _bounded(limit: int) -> int:
    return _MOST if limit == RLIM_INFINITY else min(limit, _MOST)


def has_free_descriptor() -> bool:
    """Whether a file could be opened now."""
    try:
        os.close(os.open(os.devnull, os.O_RDONLY))
    except OSError as error:
        return not lacks_descriptors(error)
    return True


def lacks_descriptors(error: BaseException) -> bool:
    """Whether the process or the machine has no descriptor left: nothing is broken, it passes."""
    return isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE)
