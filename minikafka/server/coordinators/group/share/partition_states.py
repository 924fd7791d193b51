"""The group coordinator's records for creating and deleting the state of share partitions.

Each change takes three steps. First, the group coordinator writes a record that announces the
change. `broker_services/share/group_states.py` then calls the share coordinator. Finally, the group
coordinator writes a record that confirms the change.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.coordinators.group.modern import membership
from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
from minikafka.server.coordinators.group.share.group import PartitionStates, ShareGroup

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping
    from uuid import UUID

    from minikafka.server.coordinators.decision import Decision
    from minikafka.server.coordinators.group.state import GroupsState

BY_GROUP_CONFIG: Final = -1
"""The special start offset which means that `share.auto.offset.reset` determines where a share
partition starts.
"""


class Initialization(NamedTuple):
    """The share partitions that a group is waiting to have initialized."""

    state_epoch: int
    start_offsets: dict[UUID, dict[int, int]]
    """The start offset of each share partition, by topic id and partition."""


def request_initialization(
    state: GroupsState, draft: GroupDraft[ShareGroup], names: Collection[str]
) -> None:
    """Record that the share coordinator must initialize those partitions of the named topics for
    which a share group has no state yet.
    """
    group = draft.group
    initializing, initialized, deleting = group.partitions
    missing = {}
    for name, topic_id in state.topics.ids(sorted(names)).items():
        indexes = frozenset(range(state.topics.partition_count(name)))
        if without_state := indexes.difference(initialized.get(topic_id, ())):
            missing[topic_id] = without_state
    wanted = PartitionStates(
        {**initializing, **missing},
        initialized,
        tuple(topic_id for topic_id in deleting if topic_id not in missing),
    )
    # A topic may have been deleted while the group had no coordinator.
    if wanted != group.partitions or wanted.has_deleted_topic(state.topics):
        draft.write(wanted.record(group.group_id, state.topics))


def awaited(group: ShareGroup) -> Initialization:
    """Return the partitions that a share group is initializing, with their start offsets.

    A partition that was added to an already initialized topic starts at offset 0, regardless of
    `share.auto.offset.reset`, because the group was already reading the topic when that partition's
    records were written.
    """
    initializing, initialized, _ = group.partitions
    return Initialization(
        group.epoch,
        {
            topic_id: dict.fromkeys(
                sorted(indexes), 0 if topic_id in initialized else BY_GROUP_CONFIG
            )
            for topic_id, indexes in initializing.items()
        },
    )


def confirm_initialization(
    state: GroupsState, group_id: str, done: Mapping[UUID, Iterable[int]], decision: Decision
) -> None:
    """Record that the share coordinator has initialized the given partitions of a share group.
    Raises GROUP_ID_NOT_FOUND if the group no longer exists.
    """
    initializing, initialized, deleting = state.require(ShareGroup, group_id).partitions
    grown = {
        topic_id: initialized.get(topic_id, frozenset()).union(indexes)
        for topic_id, indexes in done.items()
    }
    left = {
        topic_id: indexes.difference(grown.get(topic_id, ()))
        for topic_id, indexes in initializing.items()
    }
    confirmed = PartitionStates(left, {**initialized, **grown}, deleting)
    decision.records.append(confirmed.record(group_id, state.topics))


def announce_alteration(
    state: GroupsState, group_id: str, names: Collection[str], decision: Decision
) -> Initialization:
    """Prepare a share group without members for a change of its start offsets in the named topics,
    and return the partitions that need initializing.

    The group is created if necessary. Initialized partitions stay initialized, so the group keeps
    its position if the change fails. An existing group starts a new group epoch (KIP-932), which
    becomes the state epoch and fences partition leaders that still hold the previous state. Raises
    NON_EMPTY_GROUP or GROUP_ID_NOT_FOUND.
    """
    is_new = not state.has(group_id)
    group = ShareGroup(group_id) if is_new else _require_empty(state, group_id)
    draft = GroupDraft(group, decision)
    if not is_new:
        membership.begin_epoch(state, draft)
    request_initialization(state, draft, names)
    if is_new and not decision.records:
        draft.write(group.partitions.record(group_id, state.topics))
    return awaited(draft.group)


def announce_deletion(
    state: GroupsState, group_id: str, topic_ids: Collection[UUID] | None, decision: Decision
) -> list[UUID]:
    """Record that a share group's state is about to be deleted for the given topics, or for all
    topics if `topic_ids` is None.

    Return those of the topics for which the share coordinator may have state. Raises
    NON_EMPTY_GROUP or GROUP_ID_NOT_FOUND.
    """
    partitions = _require_empty(state, group_id).partitions
    to_delete = {
        each: None for each in partitions.topic_ids if topic_ids is None or each in topic_ids
    }
    if to_delete:
        initializing, initialized, deleting = partitions
        announced = PartitionStates(
            {each: indexes for each, indexes in initializing.items() if each not in to_delete},
            {each: indexes for each, indexes in initialized.items() if each not in to_delete},
            tuple(dict.fromkeys((*deleting, *to_delete))),
        )
        decision.records.append(announced.record(group_id, state.topics))
    return list(to_delete)


def confirm_deletion(
    state: GroupsState, group_id: str, done: Collection[UUID], decision: Decision
) -> None:
    """Record that the share coordinator has deleted a share group's state for the given topics.
    Raises GROUP_ID_NOT_FOUND if the group no longer exists.
    """
    partitions = state.require(ShareGroup, group_id).partitions
    left = tuple(topic_id for topic_id in partitions.deleting if topic_id not in done)
    decision.records.append(partitions._replace(deleting=left).record(group_id, state.topics))


def _require_empty(state: GroupsState, group_id: str) -> ShareGroup:
    group = state.require(ShareGroup, group_id, missing="Group")
    if group.members:
        raise KafkaError(ErrorCode.NON_EMPTY_GROUP)
    return group
