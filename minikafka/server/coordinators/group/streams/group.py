"""A streams group: a modern group with a topology, whose members run its tasks.

It has one more state: NotReady, while topics are missing or do not fit each other.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from minikafka.protocol.records.group.streams_group_metadata_value import (
    LastAssignmentConfig,
    StreamsGroupMetadataValue,
)
from minikafka.protocol.records.group.streams_group_topology_key import StreamsGroupTopologyKey
from minikafka.server.coordinators.group.modern.group import NOT_CHECKED, ModernGroup
from minikafka.server.coordinators.group.modern.member import ModernMember
from minikafka.server.coordinators.group.streams.configured_topology import (
    ConfiguredTopology,
    configure,
)
from minikafka.server.coordinators.group.streams.records import ACTIVE, STREAMS
from minikafka.server.coordinators.group.streams.topology import Topology

if TYPE_CHECKING:
    from collections.abc import Hashable, Iterable
    from uuid import UUID

    from minikafka.protocol.types import Message
    from minikafka.server.coordinators.decision import CoordinatorRecord
    from minikafka.server.coordinators.group.modern.member import Source
    from minikafka.server.coordinators.group.subscribed_metadata import TopicsView

NOT_READY: Final = "NotReady"
NOT_VALIDATED: Final = -1
_STANDBY_REPLICAS: Final = "num.standby.replicas"


class StreamsGroup(ModernGroup[ModernMember]):
    """The state of one group."""

    __slots__ = ("_configured", "standby_count", "topology", "validated_topology_epoch")

    kind = STREAMS
    member_type = ModernMember

    def __init__(self, group_id: str) -> None:
        super().__init__(group_id)
        self.topology: Topology | None = None
        self.validated_topology_epoch = NOT_VALIDATED
        """That of the topology, if all its topics were in order when the group epoch began."""
        self.standby_count = 0
        """`streams.num.standby.replicas` at that time."""
        self._configured: tuple[int, ConfiguredTopology] | None = None

    @property
    def state(self) -> str:
        """The state, by the name that clients are told."""
        is_ready = self.validated_topology_epoch != NOT_VALIDATED
        return super().state if is_ready or not self.members else NOT_READY

    def configured(self, topics: TopicsView) -> ConfiguredTopology:
        """The topology with the topics as they are; worked out once for each change of them."""
        assert self.topology is not None, "the first member brings it"
        if self._configured is None or self._configured[0] != topics.version:
            self._configured = topics.version, configure(self.topology, topics.partition_count)
        return self._configured[1]

    def subscribed_topics(self, member: ModernMember) -> frozenset[str]:
        """All members read what the topology says."""
        return frozenset() if self.topology is None else self.topology.input_topics

    def hash_topics(self, topics: TopicsView) -> int:
        """Changelogs count, too."""
        return topics.metadata_hash(() if self.topology is None else self.topology.topics)

    def source_of(self, topic: str, topic_id: UUID) -> Source:
        """The active tasks of the subtopology that reads it."""
        readers = None if self.topology is None else self.topology.readers.get(topic)
        return (ACTIVE, readers[0].subtopology_id) if readers else None

    def claims(self, member: ModernMember, source: Source, index: int) -> Iterable[Hashable]:
        """A task is active once, and a process has one directory for its state in either role."""
        role, subtopology_id = source
        in_process = (member.metadata.process_id, subtopology_id, index)
        return (in_process, (subtopology_id, index)) if role == ACTIVE else (in_process,)

    def replay(self, record: CoordinatorRecord) -> None:
        """Take in one record of this group."""
        super().replay(record)
        value: Any = record.value
        if isinstance(record.key, StreamsGroupTopologyKey):
            self.topology = None if value is None else Topology(value)
            self._configured, self.checked_version = None, NOT_CHECKED
        elif isinstance(value, StreamsGroupMetadataValue):
            self.validated_topology_epoch = value.validated_topology_epoch
            configs = {each.key: each.value for each in value.last_assignment_configs or ()}
            self.standby_count = int(configs.get(_STANDBY_REPLICAS, 0))

    def epoch_value(self, epoch: int, metadata_hash: int) -> StreamsGroupMetadataValue:
        """With the topology as ready, and as many standbys, as before."""
        return epoch_value(epoch, metadata_hash, self.validated_topology_epoch, self.standby_count)

    def _keys(self) -> Iterable[Message]:
        types = STREAMS.records
        key_types = (types.target_epoch_key, types.epoch_key, StreamsGroupTopologyKey)
        return [key_type(group_id=self.group_id) for key_type in key_types]


def epoch_value(
    epoch: int, metadata_hash: int, validated_topology_epoch: int, standby_count: int
) -> StreamsGroupMetadataValue:
    """The value of the record that begins a group epoch."""
    return StreamsGroupMetadataValue(
        epoch=epoch,
        metadata_hash=metadata_hash,
        validated_topology_epoch=validated_topology_epoch,
        last_assignment_configs=[
            LastAssignmentConfig(key=_STANDBY_REPLICAS, value=str(standby_count))
        ],
    )
