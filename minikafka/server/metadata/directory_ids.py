"""Log directory ids in the metadata (KIP-858). Ids below 100 are reserved for special values."""

from collections.abc import Collection
from uuid import NIL, UUID

MIGRATING = NIL
"""The directory id of a replica that was created before the metadata recorded log directories, or
whose directory an unclean election has cleared.
"""
UNASSIGNED = UUID(int=1)
"""The directory id of a replica whose broker has not yet reported which directory holds it.

Before 0.4.0, a lost log was stored with this id too (docs/design/old-formats.md#metadata).
"""
LOST = UUID(int=2)
"""The directory id of a replica whose log is in none of its broker's directories."""
NO_SPACE = UUID(bytes=b"no space on disk")
"""The directory id of a replica that stays out of the ISR because its disk is full.

It is not a reserved id, so Apache Kafka and earlier versions treat it as an offline directory.

See docs/design/disks.md#full-brokers.
"""
DAMAGED = UUID(bytes=b"damaged replica.")
"""The directory id of a replica that stays out of the ISR until it is repaired.

See docs/design/replication.md#stepping-aside.
"""
FAILED = UUID(bytes=b"a failed replica")
"""The directory id of a replica that is out of service after an unexpected exception. Unlike a
damaged replica, it cannot serve anything, so it steps aside even if no other replica can lead.

See docs/design/replication.md#failed-replicas.
"""
STEPPED_ASIDE = frozenset((NO_SPACE, DAMAGED, FAILED))
"""The ids of replicas that are offline, although their directories are online."""

RESERVED_COUNT = 100


def is_real_directory(directory: UUID | None) -> bool:
    """Return whether `directory` identifies a real directory rather than a reserved value."""
    return directory is not None and directory.int >= RESERVED_COUNT


def is_online_directory(directory: UUID, online: Collection[UUID]) -> bool:
    """Return whether a replica's log directory is online.

    `online` lists the broker's online directories. If it is empty, they are unknown, and every
    directory except `LOST` counts as online. A replica whose directory is not known yet also counts
    as online.
    """
    if directory in (UNASSIGNED, MIGRATING):
        return True
    return directory != LOST and (not online or directory in online)
