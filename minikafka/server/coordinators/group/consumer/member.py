"""The state of a member of a consumer group (KIP-848)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.coordinators.group.modern.member import ModernMember

if TYPE_CHECKING:
    from minikafka.protocol.records.group.consumer_group_member_metadata_value import (
        ConsumerGroupMemberMetadataValue,
    )

LEAVE_GROUP_STATIC_EPOCH = -2
"""The special member epoch that a static member sends to leave its group temporarily. The member
keeps this epoch until it rejoins.
"""


class ConsumerMember(ModernMember):
    """A member of a consumer group, which may be static and may use the classic protocol."""

    __slots__ = ()

    metadata: ConsumerGroupMemberMetadataValue

    @property
    def instance_id(self) -> str | None:
        """The instance id of a static member, which stays the same across restarts, or None."""
        return self.metadata.instance_id or None

    @property
    def own_session_timeout_ms(self) -> int | None:
        """The session timeout from the member's JoinGroup request, or None if the member does not
        use the classic protocol.
        """
        classic = self.metadata.classic_member_metadata
        return None if classic is None else classic.session_timeout_ms

    @property
    def has_left_temporarily(self) -> bool:
        """Whether this is a static member that has left temporarily."""
        return self.assignment.epoch == LEAVE_GROUP_STATIC_EPOCH
