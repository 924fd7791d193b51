"""A client's cache of brokers, topics and leaders, built from Metadata responses.

Any broker may respond with outdated metadata, so the cache never lowers a leader epoch (KIP-320).
However, a cached epoch can also be permanently too high: it may have been committed for an earlier
topic of the same name, or the cluster may have been restored from a backup. Such a partition is
*disputed* until one broker confirms the epoch or all brokers deny it.

The client queries every broker once the reported epoch has stayed too low for one second. If all of
them deny the cached epoch, it discards that epoch with a warning. If a replica is missing from the
list of brokers, it first waits for 30 seconds. While a listed broker is unreachable, the client
does not read the partition, and logs why.

A timeout alone never discards an epoch, because a client that keeps asking one isolated broker
would then return to a former leader. The committed offset is kept, because only the application
knows whether it still means anything. An offset from `seek` or `assign` has no epoch, so a former
leader can report it as out of range, as in Kafka.

This module does no I/O. Times are event loop times in seconds.
"""

from collections.abc import Iterable
from typing import Final, NamedTuple
from uuid import NIL, UUID

from minikafka.protocol.errors import ErrorCode, error_code
from minikafka.protocol.messages.metadata import (
    MetadataResponse,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from minikafka.text.wording import some_of

UNKNOWN_TOPIC_ERRORS: Final = (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID)
"""The errors of a broker that does not know a topic's name or id."""
PROPAGATION_S: Final = 1.0
"""The time within which a metadata change reaches all brokers that are online."""
_ABSENT_REPLICA_S: Final = 30.0
"""How long the cache keeps a leader epoch that no broker has confirmed, while a replica that might
confirm the epoch is offline.
"""
_DELETED_TOPICS_KEPT: Final = 1024


class Node(NamedTuple):
    """A broker and its advertised address.

    Attributes:
        node_id: The id of the broker.
        host: The advertised host name.
        port: The advertised port.
        rack: The broker's `broker.rack`, or None.
    """

    node_id: int
    host: str
    port: int
    rack: str | None = None


class PartitionInfo(NamedTuple):
    """The leader and the replicas of one partition.

    Attributes:
        partition: The partition number.
        leader: The node id of the leader, or -1 if there is none.
        leader_epoch: The leader epoch, or -1 if unknown.
        replicas: The node ids of all replicas, with the preferred leader first.
        isr: The node ids of the in-sync replicas.
        offline_replicas: The node ids of the replicas that are offline.
    """

    partition: int
    leader: int
    leader_epoch: int
    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    offline_replicas: tuple[int, ...]


class TopicInfo(NamedTuple):
    """The cached metadata of a topic. `error_code` is set if the broker could not describe it."""

    name: str
    topic_id: UUID
    is_internal: bool
    partitions: dict[int, PartitionInfo]
    error_code: ErrorCode


class TopicChange(NamedTuple):
    """A notice that a topic appeared, disappeared, or changed its id, error or partition count.

    A broker with outdated metadata can cause a notice with `deleted` set for a topic that still
    exists. When the topic reappears, the next notice does not have `recreated` set.
    """

    name: str
    info: TopicInfo
    deleted: bool
    recreated: bool


class Metadata:
    """The brokers and topics of a cluster. `nodes` and `topics` are updated in place."""

    def __init__(self) -> None:
        self.nodes: dict[int, Node] = {}
        self.topics: dict[str, TopicInfo] = {}
        self.cluster_id: str | None = None
        self.controller_id = -1
        self.disputed_since: dict[tuple[str, int], float] = {}
        # Epochs that were noted before their partition was known.
        self._early_epochs: dict[tuple[str, int], int] = {}
        self._denied_epochs: dict[tuple[str, int], int] = {}
        self._replaced_at: dict[UUID, float] = {}
        self._deleted: dict[str, TopicInfo] = {}

    def partition(self, topic: str, partition: int) -> PartitionInfo | None:
        info = self.topics.get(topic)
        return None if info is None else info.partitions.get(partition)

    def problem(self, topic: str) -> str | None:
        """Return a message that says why a topic is not fully usable, or None if no problem is
        known.
        """
        info = self.topics.get(topic)
        if info is None:
            return None
        if info.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            return f"topic {topic}: {info.error_code.name}: check its name, or create it"
        if info.error_code:
            return f"topic {topic}: {info.error_code.name}"
        leaderless = [number for number, each in info.partitions.items() if each.leader < 0]
        if not leaderless:
            return None
        names = some_of([f"{topic}-{leaderless[0]}"], 1, len(leaderless))
        return f"{names}: LEADER_NOT_AVAILABLE"

    def note_leader_epoch(self, topic: str, partition: int, epoch: int) -> None:
        """Record a partition's leader epoch as seen in a fetched batch or a committed offset.

        If this epoch is newer than the cached one, the cached leader is stale and may lack records
        that its successor has. The leader is then treated as unknown until newer metadata arrives.
        Nothing changes if the cached metadata has no epochs, or if all brokers have already failed
        to confirm this epoch.
        """
        known = self.partition(topic, partition)
        if known is None:
            self._early_epochs[topic, partition] = epoch
        elif (
            0 <= known.leader_epoch < epoch and self._denied_epochs.get((topic, partition)) != epoch
        ):
            self.topics[topic].partitions[partition] = known._replace(leader=-1, leader_epoch=epoch)

    def update(
        self, response: MetadataResponse, now: float, *, all_topics: bool = False
    ) -> list[TopicChange]:
        """Merge a Metadata response into the cache and return the topics that changed.

        With `all_topics`, cached topics that are missing from the response are treated as deleted.
        """
        self.cluster_id, self.controller_id = response.cluster_id, response.controller_id
        self.nodes.clear()
        for broker in response.brokers:
            self.nodes[broker.node_id] = Node(broker.node_id, broker.host, broker.port, broker.rack)
        # A replaced topic id is ignored only briefly, because it may really be the newer id.
        self._replaced_at = {
            topic_id: at for topic_id, at in self._replaced_at.items() if now < at + PROPAGATION_S
        }
        listed = {topic.name: topic for topic in response.topics if topic.name is not None}
        changes = [self._update_topic(name, topic, now) for name, topic in listed.items()]
        if all_topics:
            changes += [self._remove(name, now) for name in list(self.topics) if name not in listed]
        early, self._early_epochs = self._early_epochs, {}
        for topic_partition, epoch in early.items():
            self.note_leader_epoch(*topic_partition, epoch)
        return [change for change in changes if change is not None]

    def deny_epochs(self, answered: Iterable[int], asked_at: float) -> list[tuple[str, int]]:
        """Drop the cached leader epochs that are newer than any broker has reported.

        `answered` holds the ids of the brokers that responded to Metadata requests sent at time
        `asked_at`. Nothing is dropped unless all brokers responded, and an epoch is kept until it
        has had time to reach the partition's replicas. Return the affected partitions, which take
        their leader from the next Metadata response.
        """
        responders = set(answered)
        if not responders >= self.nodes.keys():
            return []
        denied = []
        for (topic, number), since in list(self.disputed_since.items()):
            partitions = self.topics[topic].partitions
            known = partitions[number]
            min_age_s = (
                PROPAGATION_S if responders.issuperset(known.replicas) else _ABSENT_REPLICA_S
            )
            if asked_at - since >= min_age_s:
                del self.disputed_since[topic, number]
                self._denied_epochs[topic, number] = known.leader_epoch
                partitions[number] = known._replace(leader=-1, leader_epoch=-1)
                denied.append((topic, number))
        return denied

    def _update_topic(
        self, name: str, topic: MetadataResponseTopic, now: float
    ) -> TopicChange | None:
        if topic.topic_id in self._replaced_at:
            return None
        known = self.topics.get(name) or self._deleted.pop(name, None)
        code = error_code(topic.error_code)
        info = TopicInfo(name, topic.topic_id, topic.is_internal, {}, code)
        recreated = False
        if known is not None and code:
            # The broker may be wrong, so the topic id and the epochs are kept, but not the leaders.
            kept = {number: each._replace(leader=-1) for number, each in known.partitions.items()}
            info = known._replace(partitions=kept, error_code=code)
        elif known is not None and known.topic_id == info.topic_id:
            info.partitions.update(known.partitions)  # A topic never loses partitions.
        elif known is not None and NIL not in (known.topic_id, info.topic_id):
            recreated = True
            self._replaced_at[known.topic_id] = now
        if known is not None and (code or not info.partitions):
            for number in known.partitions:
                self.disputed_since.pop((name, number), None)
                self._denied_epochs.pop((name, number), None)
        for partition in sorted(topic.partitions, key=lambda each: each.partition_index):
            self._update_partition(info, partition, now)
        self.topics[name] = info
        if known is not None and _outline(known) == _outline(info):
            return None
        deleted = code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION and bool(info.partitions)
        return TopicChange(name, info, deleted, recreated)

    def _update_partition(
        self, topic: TopicInfo, reported: MetadataResponsePartition, now: float
    ) -> None:
        number = reported.partition_index
        known = topic.partitions.get(number)
        if known is not None and known.leader_epoch > reported.leader_epoch >= 0:
            self.disputed_since.setdefault((topic.name, number), now)
            return
        self.disputed_since.pop((topic.name, number), None)
        topic.partitions[number] = PartitionInfo(
            number,
            reported.leader_id,
            reported.leader_epoch,
            tuple(reported.replica_nodes),
            tuple(reported.isr_nodes),
            tuple(reported.offline_replicas),
        )

    def _remove(self, name: str, now: float) -> TopicChange | None:
        unknown = MetadataResponseTopic(name=name, error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        change = self._update_topic(name, unknown, now)
        self._deleted[name] = self.topics.pop(name)
        if len(self._deleted) > _DELETED_TOPICS_KEPT:
            del self._deleted[next(iter(self._deleted))]
        return change


def _outline(info: TopicInfo) -> tuple[UUID, ErrorCode, int]:
    return info.topic_id, info.error_code, len(info.partitions)
