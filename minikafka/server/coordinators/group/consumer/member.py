"""A member of a consumer group (KIP-848): it may be static, and may speak the classic protocol."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.coordinators.group.modern.member import ModernMember

if TYPE_CHECKING:
    from minikafka.protocol.records.group.consumer_group_member_metadata_value import (
        ConsumerGroupMemberMetadataValue,
    )

LEAVE_GROUP_STATIC_EPOCH = -2
"""The epoch with which a static member says that it will be back, and that it has until then."""


class ConsumerMember(ModernMember):
    """One member."""

    __slots__ = ()

    metadata: ConsumerGroupMemberMetadataValue

    @property
    def instance_id(self) -> str | None:
        """The name of a static member, which outlives its member id."""
        return self.metadata.instance_id or None

    @property
    def own_session_timeout_ms(self) -> int | None:
        """What a member of the classic protocol has asked for."""
        classic = self.metadata.classic_member_metadata
        return None if classic is None else classic.session_timeout_ms

    @property
    def is_away(self) -> bool:
        """Whether it is a static member that has said that it will be back."""
        return self.assignment.epoch == LEAVE_GROUP_STATIC_EPOCH
