"""Counts how many members of a group refer to each topic, pattern or partition.

With these counts, a change of one member takes time only for what that member refers to.
"""

from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Set
from itertools import chain


class ReferenceCounts[KeyT: Hashable]:
    """A set in which a key stays until it has been removed as often as it was added.

    Removals are collected until the set is read. Counting them together is much faster when one
    request removes all members.
    """

    __slots__ = ("_counts", "_removed")

    def __init__(self) -> None:
        self._counts: dict[KeyT, int] = {}
        self._removed: list[Collection[KeyT]] = []

    def add(self, keys: Iterable[KeyT]) -> None:
        counts = self._counts
        for key in keys:
            counts[key] = counts.get(key, 0) + 1

    def remove(self, keys: Collection[KeyT]) -> None:
        """Undo one `add` of each key. The caller must not change `keys` afterwards."""
        if keys:
            self._removed.append(keys)

    def current(self) -> Set[KeyT]:
        """Return the keys that are in use. The result is valid until the next change."""
        if self._removed:
            for key, count in Counter(chain.from_iterable(self._removed)).items():
                self._counts[key] -= count
                if not self._counts[key]:
                    del self._counts[key]
            self._removed.clear()
        return self._counts.keys()

    def copy(self) -> ReferenceCounts[KeyT]:
        self.current()
        made: ReferenceCounts[KeyT] = ReferenceCounts()
        made._counts = self._counts.copy()
        return made
