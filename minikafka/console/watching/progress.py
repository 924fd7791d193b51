"""Tracks how long a group has been waiting at its position in each partition."""

from dataclasses import dataclass
from typing import Final

from minikafka.operations import GroupLag, PartitionProgress
from minikafka_client import TopicPartition

PATIENCE_S: Final = 12
"""Clients commit every five seconds by default, so a shorter period says nothing about progress."""
_PATIENCE_MAX_S: Final = 70
"""Kafka Streams commits every 30 seconds by default, and Kafka Connect every 60."""


@dataclass
class Stall:
    """A position with lag, which the console first saw at `since_ms`, and last saw as `row`.

    `has_record` says whether a record waits there, rather than only transaction markers and aborted
    records. It is None until the log has been read, and while the reading ends at an open
    transaction, which starts at `open_offset`.
    """

    row: PartitionProgress
    since_ms: int
    has_record: bool | None = None
    open_offset: int | None = None

    def continues(self, row: PartitionProgress) -> bool:
        # Whatever follows the markers has only just arrived.
        is_outdated = self.has_record is False and row.end_offset != self.row.end_offset
        is_same = (row.offset, row.member_id) == (self.row.offset, self.row.member_id)
        return is_same and not is_outdated


class Progress:
    """The stalls of one group, and the time since which only consuming has moved its offsets."""

    def __init__(self) -> None:
        self.stalls: dict[TopicPartition, Stall] = {}
        self.since_ms = 0
        self.patience_s: float = PATIENCE_S
        """How long a stall must last to be unusual for this group, which may commit rarely."""
        self._polled_ms = 0
        self._members: set[str] = set()
        self._committed: set[TopicPartition] = set()

    def poll(self, at_ms: int, group: GroupLag) -> None:
        members = {each.member_id for each in group.group.members}
        committed = {each.topic_partition for each in group.partitions if each.offset is not None}
        # A reset needs all members to leave. A first commit also makes the sum of the offsets jump.
        if members.isdisjoint(self._members) or committed != self._committed:
            self.since_ms, self.patience_s = at_ms, PATIENCE_S
        else:
            self._learn_patience(group)
        self._polled_ms = at_ms
        self._members, self._committed = members, committed
        before, self.stalls = self.stalls, {}
        for row in (each for each in group.partitions if each.lag):
            old = before.get(row.topic_partition)
            stall = old if old and old.continues(row) else Stall(row, at_ms)
            stall.row, self.stalls[row.topic_partition] = row, stall

    def _learn_patience(self, group: GroupLag) -> None:
        waits_s = self.waits_s(self._polled_ms)
        for row in group.partitions:
            old = self.stalls.get(row.topic_partition)
            if old and old.has_record is not False and row.offset != old.row.offset:
                doubled_s = min(2 * waits_s[row.topic_partition], _PATIENCE_MAX_S)
                self.patience_s = max(self.patience_s, doubled_s)

    def waits_s(self, at_ms: int) -> dict[TopicPartition, float]:
        """Return how long the group has stood still in each partition that has lag."""
        return {name: (at_ms - each.since_ms) / 1000 for name, each in self.stalls.items()}

    def without_markers(self, group: GroupLag) -> GroupLag:
        """Return the group without the lag in which there is no record to process."""
        done = {name for name, each in self.stalls.items() if each.has_record is False}
        rows = [p._replace(lag=0) if p.topic_partition in done else p for p in group.partitions]
        return group._replace(partitions=rows)
