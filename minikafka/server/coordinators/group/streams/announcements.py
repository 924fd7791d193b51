"""The shutdown requests and member endpoints that all members of a streams group receive.

This state is kept only in memory.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from minikafka.protocol.messages.streams_group_heartbeat import (
    Endpoint,
    EndpointToPartitions,
    TopicPartition,
)
from minikafka.server.coordinators.group.streams.records import ACTIVE, STANDBY
from minikafka.server.coordinators.group.streams.topology import inputs

if TYPE_CHECKING:
    from minikafka.server.coordinators.group.modern.member import ModernMember
    from minikafka.server.coordinators.group.streams.group import StreamsGroup
    from minikafka.server.coordinators.group.subscribed_metadata import TopicsView


@dataclass(slots=True)
class Announcements:
    """The shutdown request and endpoint changes that the coordinator passes on to all members of a
    streams group.

    This state is kept only in memory. It is reset when the coordinator loads the group, and when a
    member joins the empty group.
    """

    shutdown_requester: str | None = None
    """The id of the member that requested a shutdown of the whole application."""
    endpoint_epoch: int = 0
    """A counter that increases when the members' endpoints for interactive queries, or the
    partitions that they serve, change.
    """
    endpoint_count: int = 0
    """The number of members that had an endpoint for interactive queries when the coordinator last
    counted them.
    """
    group_epoch: int = 0
    """The group epoch at which the coordinator last counted the members that have an endpoint for
    interactive queries.
    """

    def note(self, group: StreamsGroup, before: ModernMember | None, after: ModernMember) -> None:
        """Increase a streams group's endpoint epoch if a heartbeat or a member's removal has
        changed the endpoints for interactive queries or the partitions that they serve.
        """
        endpoint = after.metadata.user_endpoint
        is_same = before is not None and (
            before.metadata.user_endpoint == endpoint
            and before.assignment.has_same_partitions(after.assignment)
        )
        has_changed = endpoint is not None and not is_same
        if group.epoch != self.group_epoch or before is None:
            count = sum(each.metadata.user_endpoint is not None for each in group.members.values())
            has_changed |= count != self.endpoint_count
            self.group_epoch, self.endpoint_count = group.epoch, count
        self.endpoint_epoch += has_changed


def partitions_by_endpoint(group: StreamsGroup, topics: TopicsView) -> list[EndpointToPartitions]:
    """Return the partitions that each member's endpoint serves, for interactive queries."""
    return [
        EndpointToPartitions(
            user_endpoint=Endpoint(host=endpoint.host, port=endpoint.port),
            active_partitions=_partitions(group, topics, member, ACTIVE),
            standby_partitions=_partitions(group, topics, member, STANDBY),
        )
        for member in group.members.values()
        if (endpoint := member.metadata.user_endpoint) is not None
    ]


def _partitions(
    group: StreamsGroup, topics: TopicsView, member: ModernMember, role: str
) -> list[TopicPartition]:
    assert group.topology is not None, "a streams group with members must have a topology"
    found = []
    for (own_role, subtopology_id), indexes in member.assignment.partitions.items():
        if own_role == role:
            for name in inputs(group.topology.subtopologies[subtopology_id]):
                # A topic can have fewer partitions than the subtopology has tasks.
                size = topics.partition_count(name)
                if existing := sorted(index for index in indexes if index < size):
                    found.append(TopicPartition(topic=name, partitions=existing))
    return found
