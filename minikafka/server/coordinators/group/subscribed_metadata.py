"""What a group must know of the topics that it reads: ids, numbers of partitions, racks."""

from __future__ import annotations

from hashlib import blake2b
from typing import TYPE_CHECKING

from minikafka.server.coordinators.group.assignors.model import SubscribedTopic

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence
    from uuid import UUID

    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.metadata.topic_image import TopicImage

_NO_TOPICS = 0


class TopicsView:
    """The topics of the metadata image as groups see them. What was worked out for a topic is kept
    until `forget` is told that it has changed.
    """

    __slots__ = ("_digests", "_image", "_names", "names_version", "version")

    def __init__(self, image: MetadataImage) -> None:
        self._image = image
        self._digests: dict[str, bytes] = {}
        self.version = 0
        """Grows when topics change: a group that has seen this one has nothing to look for."""
        self._names = set(image.topics)
        self.names_version = 0
        """Grows when there are other topics than before: so much for patterns."""

    def forget(self, names: Iterable[str]) -> None:
        """These topics have changed, or are new, or gone."""
        self.version += 1
        for name in names:
            self._digests.pop(name, None)
            if (name in self._image.topics) != (name in self._names):
                self._names ^= {name}
                self.names_version += 1

    def names(self) -> list[str]:
        """All topics."""
        return list(self._image.topics)

    def ids(self, names: Collection[str]) -> dict[str, UUID]:
        """The ids of those topics that exist."""
        topics = self._image.topics
        return {name: topics[name].topic_id for name in names if name in topics}

    def name(self, topic_id: UUID) -> str | None:
        """The name of a topic; None when it does not exist any more."""
        topic = self._image.topics_by_id.get(topic_id)
        return None if topic is None else topic.name

    def partition_count(self, name: str) -> int:
        """0 for a topic that does not exist."""
        topic = self._image.topics.get(name)
        return 0 if topic is None else len(topic.partitions)

    def named(self, partitions: Mapping[UUID, Iterable[int]]) -> list[tuple[UUID, str, list[int]]]:
        """(id, name, partitions in ascending order) of those topics that exist."""
        return [
            (topic_id, name, sorted(indexes))
            for topic_id, indexes in partitions.items()
            if (name := self.name(topic_id)) is not None
        ]

    def by_name(self, partitions: Mapping[UUID, Iterable[int]]) -> dict[str, Iterable[int]]:
        """Partitions by topic name, of topics that exist."""
        return {name: indexes for _, name, indexes in self.named(partitions)}

    def subscribed_topic(self, topic_id: UUID, *, with_racks: bool) -> SubscribedTopic:
        """What assignors are told of a topic that exists."""
        topic = self._image.topics_by_id[topic_id]
        return SubscribedTopic(len(topic.partitions), self._racks(topic) if with_racks else ())

    def _racks(self, topic: TopicImage) -> list[frozenset[str]]:
        """For each partition, the racks with a replica."""
        brokers = self._image.brokers
        return [
            frozenset(
                rack
                for broker_id in topic.partitions[index].replicas
                if broker_id in brokers and (rack := brokers[broker_id].rack)
            )
            for index in sorted(topic.partitions)
        ]

    def metadata_hash(self, names: Collection[str], counts: Sequence[int] = ()) -> int:
        """64 bits (signed) that differ when one of these topics does, or the `counts` that a group
        has beside them; 0 when none exists.

        Kafka computes another hash. A coordinator that comes from there finds a new epoch to
        begin, once.
        """
        digest = blake2b(digest_size=8)
        existing = sorted(name for name in names if name in self._image.topics)
        if not existing:
            return _NO_TOPICS
        for name in existing:
            digest.update(self._digest(name))
        digest.update(",".join(map(str, counts)).encode())
        return int.from_bytes(digest.digest(), "big", signed=True)

    def _digest(self, name: str) -> bytes:
        known = self._digests.get(name)
        if known is None:
            topic = self._image.topics[name]
            racks = [sorted(each) for each in self._racks(topic)]
            content = repr((name, str(topic.topic_id), racks)).encode()
            known = self._digests[name] = blake2b(content, digest_size=8).digest()
        return known
