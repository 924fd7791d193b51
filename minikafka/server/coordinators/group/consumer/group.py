"""The state of a consumer group (KIP-848)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from minikafka.protocol.records.group.consumer_group_partition_metadata_key import (
    ConsumerGroupPartitionMetadataKey,
)
from minikafka.protocol.records.group.consumer_group_regular_expression_key import (
    ConsumerGroupRegularExpressionKey,
)
from minikafka.server.coordinators.group.consumer.member import ConsumerMember
from minikafka.server.coordinators.group.consumer.records import CONSUMER
from minikafka.server.coordinators.group.modern.group import ModernGroup
from minikafka.server.coordinators.group.modern.reference_counts import ReferenceCounts

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence, Set

    from minikafka.protocol.records.group.consumer_group_regular_expression_value import (
        ConsumerGroupRegularExpressionValue,
    )
    from minikafka.protocol.types import Message
    from minikafka.server.coordinators.decision import CoordinatorRecord


class ConsumerGroup(ModernGroup[ConsumerMember]):
    """The coordinator's state of a consumer group (KIP-848), including its regular expression
    subscriptions.
    """

    __slots__ = ("_used_patterns", "patterns")

    kind = CONSUMER
    member_type = ConsumerMember

    def __init__(self, group_id: str) -> None:
        super().__init__(group_id)
        self.patterns: dict[str, ConsumerGroupRegularExpressionValue] = {}
        """The topics that match each regular expression that a member subscribes to. An expression
        has no entry until it has been matched against the topic names.
        """
        self._used_patterns: ReferenceCounts[str] = ReferenceCounts()

    # -- subscriptions ----------------------------------------------------------------------------

    def subscribed_topics(self, member: ConsumerMember) -> frozenset[str]:
        """Return the topics that a member subscribes to by name or by pattern.

        The result can include topics that do not exist.
        """
        metadata = member.metadata
        names = frozenset(metadata.subscribed_topic_names)
        matches = self._matches(metadata.subscribed_topic_regex)
        return names.union(matches) if matches else names

    def used_patterns(self) -> Set[str]:
        """Return the regular expressions that the members of the consumer group subscribe to."""
        return self._used_patterns.current()

    def _subscribe(self, metadata: Any) -> None:
        super()._subscribe(metadata)
        if pattern := metadata.subscribed_topic_regex:
            if pattern not in self.used_patterns():
                self._topics.add(self._matches(pattern))
            self._used_patterns.add([pattern])

    def _unsubscribe(self, metadata: Any) -> None:
        super()._unsubscribe(metadata)
        if pattern := metadata.subscribed_topic_regex:
            self._used_patterns.remove([pattern])
            if pattern not in self.used_patterns():
                self._topics.remove(self._matches(pattern))

    def _matches(self, pattern: str | None) -> Sequence[str]:
        resolved = self.patterns.get(pattern or "")
        return () if resolved is None else resolved.topics

    # -- records ----------------------------------------------------------------------------------

    def replay(self, record: CoordinatorRecord) -> None:
        key = record.key
        value: Any = record.value
        if not isinstance(key, ConsumerGroupRegularExpressionKey):
            super().replay(record)
            return
        pattern = key.regular_expression
        if pattern in self.used_patterns():
            self._topics.remove(self._matches(pattern))
            self._topics.add(() if value is None else value.topics)
        if value is None:
            self.patterns.pop(pattern, None)
        else:
            self.patterns[pattern] = value

    def _keys(self) -> Iterator[Message]:
        group_id = self.group_id
        for pattern in self.patterns:
            yield ConsumerGroupRegularExpressionKey(group_id=group_id, regular_expression=pattern)
        yield CONSUMER.records.target_epoch_key(group_id=group_id)
        # Kafka 4.0 stored the partition counts in a separate record.
        yield ConsumerGroupPartitionMetadataKey(group_id=group_id)
        yield CONSUMER.records.epoch_key(group_id=group_id)
