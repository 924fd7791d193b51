"""The topics and partitions in a metadata image."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from minikafka.protocol.ids import NO_LEADER

if TYPE_CHECKING:
    from uuid import UUID


class PartitionImage(NamedTuple):
    """The current state of a partition: its PartitionRecord with all later changes applied.

    `replicas` starts with the preferred leader, and `directories` lists their log directories in
    the same order. `leader` is NO_LEADER if there is no leader. `leader_recovery_state` is 1 from
    an unclean election until the leader has recovered. `partition_epoch` increases with every
    change.

    The lists must never be modified, because they are shared with records and other partitions.
    Copying them would account for most of the garbage collector's work.
    """

    replicas: list[int]
    isr: list[int]
    leader: int
    leader_epoch: int = 0
    partition_epoch: int = 0
    directories: list[UUID] = []  # noqa: RUF012 -- never changed
    removing_replicas: list[int] = []  # noqa: RUF012 -- never changed
    adding_replicas: list[int] = []  # noqa: RUF012 -- never changed
    elr: list[int] = []  # noqa: RUF012 -- never changed
    last_known_elr: list[int] = []  # noqa: RUF012 -- never changed
    leader_recovery_state: int = 0

    @property
    def is_reassigning(self) -> bool:
        return bool(self.adding_replicas or self.removing_replicas)

    def can_spare(self, broker_id: int, min_isr: int) -> bool:
        """Return whether the partition would accept writes with acks=all without a broker."""
        return self.leader != NO_LEADER and len(self.isr) - (broker_id in self.isr) >= min_isr

    def directory_of(self, broker_id: int) -> UUID | None:
        """Return the id of the log directory that holds this partition's replica on the given
        broker. Return None if the broker has no replica or the metadata records no directories.
        """
        if broker_id not in self.replicas or not self.directories:
            return None
        return self.directories[self.replicas.index(broker_id)]


class TopicImage:
    """A topic in the metadata image. `partitions` is keyed by partition index."""

    __slots__ = ("name", "partitions", "topic_id")

    def __init__(
        self, name: str, topic_id: UUID, partitions: dict[int, PartitionImage] | None = None
    ) -> None:
        self.name = name
        self.topic_id = topic_id
        self.partitions: dict[int, PartitionImage] = {} if partitions is None else partitions

    def copy(self) -> TopicImage:
        return TopicImage(self.name, self.topic_id, self.partitions.copy())

    def __repr__(self) -> str:
        return f"TopicImage({self.name}, {len(self.partitions)} partitions)"
