"""Functions that select the right code for a consumer, share or streams group.

One function finds the group class for a record type, and the other removes members from a group.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from minikafka.server.coordinators.group.consumer import migration
from minikafka.server.coordinators.group.consumer.group import ConsumerGroup
from minikafka.server.coordinators.group.modern import membership
from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
lazy from minikafka.server.coordinators.group.share.group import ShareGroup
lazy from minikafka.server.coordinators.group.streams.group import StreamsGroup

if TYPE_CHECKING:
    from collections.abc import Collection

    from minikafka.server.coordinators.decision import CurrentTime, Decision
    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.state import GroupsState

_CONSUMER_RECORDS: Final = frozenset({3, 4, 5, 6, 7, 8, 16})
_SHARE_RECORDS: Final = frozenset({10, 11, 12, 13, 14, 15})
_STREAMS_RECORDS: Final = frozenset({17, 19, 20, 21, 22, 23})
MODERN_GROUP_RECORDS: Final = _CONSUMER_RECORDS | _SHARE_RECORDS | _STREAMS_RECORDS


def group_type(record_type: int) -> type[ModernGroup[Any]]:
    """Return the class of the consumer, share or streams group to which a `__consumer_offsets`
    record type belongs.

    The modules of share and streams groups are imported only on first use
    (docs/design/platforms.md#late-imports).
    """
    if record_type in _SHARE_RECORDS:
        return ShareGroup
    if record_type in _STREAMS_RECORDS:
        return StreamsGroup
    return ConsumerGroup


def remove_members(
    state: GroupsState,
    group: ModernGroup[Any],
    member_ids: Collection[str],
    decision: Decision,
    now: CurrentTime,
) -> None:
    """Remove members from a group. A consumer group may be downgraded to a classic group."""
    if isinstance(group, ConsumerGroup):
        migration.remove_members(state, group, member_ids, decision, now)
    else:
        membership.remove_members(state, GroupDraft(group, decision), member_ids)
