"""Ids of log directories in the metadata (KIP-858). Those below 100 have a meaning of their own."""

from __future__ import annotations

from collections.abc import Collection
from uuid import UUID

UNASSIGNED = UUID(int=0)
"""The broker has not said yet where it put the replica."""
LOST = UUID(int=1)
"""The broker has no log of the replica, in none of its directories."""
MIGRATING = UUID(int=2)
"""From a time when the metadata had no directories."""

RESERVED_COUNT = 100


def names_a_directory(directory: UUID | None) -> bool:
    """Whether this is the id of a directory, and nothing that has a meaning of its own."""
    return directory is not None and directory.int >= RESERVED_COUNT


def is_online_directory(directory: UUID, online: Collection[UUID]) -> bool:
    """Whether a replica in it may be served, `online` being those of its broker, if known. One that
    is not known yet counts as online.
    """
    if directory in (UNASSIGNED, MIGRATING):
        return True
    return directory != LOST and (not online or directory in online)
