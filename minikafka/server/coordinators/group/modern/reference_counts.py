"""Counts how many members of a group refer to each topic, pattern or partition.

With these counts, a change of one member takes time only for what that member refers to.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Set
from typing import Generic, TypeVar

KeyT = TypeVar("KeyT", bound=Hashable)


class ReferenceCounts(Generic[KeyT]):
    """A set in which a key stays until it has been removed as often as it was added.

    Removals are counted separately until the set is read, because `Counter` adds much faster than
    it subtracts, and one request may remove all members.
    """

    __slots__ = ("_counts", "_removed")

    def __init__(self) -> None:
        self._counts: Counter[KeyT] = Counter()
        self._removed: Counter[KeyT] = Counter()

    def add(self, keys: Iterable[KeyT]) -> None:
        self._counts.update(keys)

    def remove(self, keys: Iterable[KeyT]) -> None:
        self._removed.update(keys)

    def current(self) -> Set[KeyT]:
        """Return the keys that are in use. The result is valid until the next change."""
        counts = self._counts
        while self._removed:
            key, count = self._removed.popitem()
            if counts[key] > count:
                counts[key] -= count
            else:
                counts.pop(key)
        return counts.keys()

    def copy(self) -> ReferenceCounts[KeyT]:
        self.current()
        made: ReferenceCounts[KeyT] = ReferenceCounts()
        made._counts.update(self._counts)
        return made
