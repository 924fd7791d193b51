"""Tracks the topics and patterns that the members of a consumer or share group subscribe to."""

from collections.abc import Sequence, Set
from typing import Any

from minikafka.server.coordinators.group.modern.reference_counts import ReferenceCounts


class Subscriptions:
    """The union of the subscriptions of a group's members.

    A pattern's topics count as one subscription for as long as any member uses the pattern.
    """

    __slots__ = ("_matches", "_patterns", "_topics")

    def __init__(self) -> None:
        self._topics: ReferenceCounts[str] = ReferenceCounts()
        self._patterns: ReferenceCounts[str] = ReferenceCounts()
        self._matches: dict[str, Sequence[str]] = {}

    def copy(self) -> Subscriptions:
        made = Subscriptions()
        made._topics, made._patterns = self._topics.copy(), self._patterns.copy()
        made._matches = self._matches.copy()
        return made

    def topics(self) -> Set[str]:
        return self._topics.current()

    def patterns(self) -> Set[str]:
        return self._patterns.current()

    def add(self, metadata: Any) -> None:
        """Add the subscription in a member's metadata. A streams group's member has none."""
        self._topics.add(getattr(metadata, "subscribed_topic_names", ()))
        if pattern := getattr(metadata, "subscribed_topic_regex", None):
            if pattern not in self.patterns():
                self._topics.add(self._matches.get(pattern, ()))
            self._patterns.add([pattern])

    def remove(self, metadata: Any) -> None:
        self._topics.remove(getattr(metadata, "subscribed_topic_names", ()))
        if pattern := getattr(metadata, "subscribed_topic_regex", None):
            self._patterns.remove([pattern])
            if pattern not in self.patterns():
                self._topics.remove(self._matches.get(pattern, ()))

    def set_matches(self, pattern: str, topics: Sequence[str]) -> None:
        """Replace the topics that match a pattern."""
        former = self._matches.pop(pattern, ())
        if topics:
            self._matches[pattern] = topics
        if pattern in self.patterns():
            self._topics.remove(former)
            self._topics.add(topics)
