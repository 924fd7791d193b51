"""Offsets in open transactions: they count once a marker commits them (KIP-98, KIP-447).

Of two commits of a partition's offset the one whose record came later wins, whenever its marker
comes. So a commit that is overtaken stays here, for its partition is unstable until the marker, but
has nothing left to commit.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from typing import TYPE_CHECKING

from minikafka.protocol.types import TopicPartition

if TYPE_CHECKING:
    from minikafka.server.coordinators.decision import CoordinatorRecord

_Commits = dict[int, "CoordinatorRecord | None"]
"""By producer id, in the order of the log; None for one that was overtaken."""


class PendingOffsets:
    """Owns them, by group and partition."""

    __slots__ = ("_groups", "_producers")

    def __init__(self) -> None:
        self._groups: dict[str, dict[TopicPartition, _Commits]] = {}
        self._producers: dict[int, dict[tuple[str, TopicPartition], None]] = {}

    def __bool__(self) -> bool:
        return bool(self._groups)

    def partitions(self, group_id: str) -> Iterator[TopicPartition]:
        """Those of a group that are unstable."""
        return iter(self._groups.get(group_id, ()))

    def of_topics(self, names: Container[str]) -> Iterator[tuple[str, str, int]]:
        """(group id, topic, partition) of the unstable offsets in these topics."""
        for group_id, partitions in self._groups.items():
            yield from ((group_id, name, index) for name, index in partitions if name in names)

    def add(
        self, producer_id: int, group_id: str, partition: TopicPartition, record: CoordinatorRecord
    ) -> None:
        """A record of an open transaction."""
        commits = self._groups.setdefault(group_id, {}).setdefault(partition, {})
        commits.pop(producer_id, None)
        commits[producer_id] = record
        self._producers.setdefault(producer_id, {})[group_id, partition] = None

    def overtake(self, group_id: str, partition: TopicPartition) -> None:
        """An offset is committed outside of transactions: it is newer than all here."""
        commits = self._groups.get(group_id, {}).get(partition)
        if commits:
            commits.update(dict.fromkeys(commits))

    def remove(self, group_id: str, partition: TopicPartition) -> None:
        """The offset is deleted: no marker brings it back."""
        partitions = self._groups.get(group_id, {})
        for producer_id in partitions.pop(partition, {}):
            self._forget(producer_id, group_id, partition)
        if not partitions:
            self._groups.pop(group_id, None)

    def _forget(self, producer_id: int, group_id: str, partition: TopicPartition) -> None:
        keys = self._producers[producer_id]
        del keys[group_id, partition]
        if not keys:
            del self._producers[producer_id]

    def end(self, producer_id: int, *, committed: bool) -> list[CoordinatorRecord]:
        """The marker has come: what counts from now on."""
        counting: list[CoordinatorRecord] = []
        for group_id, partition in self._producers.pop(producer_id, ()):
            partitions = self._groups[group_id]
            commits = partitions[partition]
            if committed and commits[producer_id] is not None:
                counting.append(self._overtake_older(commits, producer_id))
            del commits[producer_id]
            if not commits:
                del partitions[partition]
            if not partitions:
                del self._groups[group_id]
        return counting

    @staticmethod
    def _overtake_older(commits: _Commits, producer_id: int) -> CoordinatorRecord:
        for each in commits:
            if each == producer_id:
                break
            commits[each] = None
        record = commits[producer_id]
        assert record is not None, "looked at by the caller"
        return record
