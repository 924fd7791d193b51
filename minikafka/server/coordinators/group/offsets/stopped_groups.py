"""Decides which offsets a group without members keeps beyond the default retention of a week.

Such a group would skip or repeat records if it lost an offset, so the offset stays until the log's
start has passed it. Clients with random group ids must not fill the memory, so these offsets have a
budget. A check for expiry visits one group at a time. It therefore uses the log starts and the
ranking that follow from the previous check, and keeps whatever they do not cover yet.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.server.settings.safeguards import STOPPED_GROUPS, is_on

if TYPE_CHECKING:
    from minikafka.protocol.records.group import OffsetCommitValue
    from minikafka.protocol.types import TopicPartition
    from minikafka.server.coordinators.group.subscribed_metadata import TopicsView
    from minikafka.server.settings.broker import BrokerSettings

KEPT_OFFSETS_MAX: Final = 50_000
"""How many offsets a cluster may keep beyond the week."""
_OFFSETS_PER_GROUP: Final = 7
"""A group takes as much memory as this many offsets, which matters only on a small node."""
_SMALL_NODE_BYTES: Final = 1 << 30


class _Claim(NamedTuple):
    """A group's claim to a part of the budget. A larger claim is served first."""

    has_lasting_topic: bool
    last_commit_ms: int
    cost: int
    group_id: str


class StoppedGroups:
    """The offsets beyond the week in one partition of `__consumer_offsets`."""

    def __init__(self, settings: BrokerSettings, topics: TopicsView) -> None:
        self._settings = settings
        self._topics = topics
        self._is_enabled = is_on(STOPPED_GROUPS, settings)
        is_small = (settings.memory_limit_bytes or _SMALL_NODE_BYTES) < _SMALL_NODE_BYTES
        self._group_cost = _OFFSETS_PER_GROUP if is_small else 0
        self._claims: list[_Claim] = []
        self._passed_over: set[str] = set()
        self._is_lasting: dict[str, bool] = {}
        self.wanted_starts: set[TopicPartition] = set()
        """The partitions whose log starts the broker must look up."""
        self.log_starts: dict[TopicPartition, int] = {}
        """The result of the last lookup, with 0 where a leader did not answer."""
        self.evicted_count = 0
        """How many groups have lost offsets for lack of room since the broker last reported it."""

    def begin_check(self) -> None:
        """Divide this partition's share of the budget among the claims of the previous check."""
        room = KEPT_OFFSETS_MAX // (self._topics.partition_count(CONSUMER_OFFSETS_TOPIC) or 1)
        self._passed_over = set()
        for claim in sorted(self._claims, reverse=True):
            if claim.cost <= room:
                room -= claim.cost
            else:
                self._passed_over.add(claim.group_id)
        self._claims, self._is_lasting = [], {}

    def spare(
        self,
        group_id: str,
        offsets: dict[str, dict[int, OffsetCommitValue]],
        overdue: list[TopicPartition],
    ) -> set[TopicPartition]:
        """Return the partitions among `overdue` whose offsets a group without members keeps."""
        if not self._is_enabled:
            return set()
        needed = {
            (topic, index)
            for topic, index in overdue
            if index < self._topics.partition_count(topic)
            and offsets[topic][index].offset >= self.log_starts.get((topic, index), 0)
        }
        if needed and group_id in self._passed_over:
            self.evicted_count += 1
            return set()
        self.wanted_starts |= needed
        # An offset that may expire after its first lookup must not displace another one.
        if count := sum(each in self.log_starts for each in needed):
            last_ms = max(v.commit_timestamp for each in offsets.values() for v in each.values())
            is_lasting = any(map(self._outlasts_the_week, offsets))
            self._claims.append(_Claim(is_lasting, last_ms, count + self._group_cost, group_id))
        return needed

    def _outlasts_the_week(self, topic: str) -> bool:
        if topic not in self._is_lasting:  # Resolving a topic's settings is slow.
            kept_ms = self._topics.retention_ms(topic, self._settings)
            self._is_lasting[topic] = kept_ms > self._settings.offsets_retention_minutes * 60_000
        return self._is_lasting[topic]
