"""One description for groups of every kind: classic, consumer, share (KIP-932), streams (KIP-1071).

Each kind has an API of its own, which answers for the other kinds that there is no such group.
"""

from __future__ import annotations

from typing import Final

from minikafka_client import (
    Admin,
    BrokerError,
    ErrorCode,
    GroupDescription,
    MemberDescription,
    ShareGroupDescription,
    StreamsGroupDescription,
    TopicPartition,
)

SHARE: Final = "share"
STREAMS: Final = "streams"
"""Both the type and the protocol type of such groups."""

Details = ShareGroupDescription | StreamsGroupDescription
_OTHER_KIND: Final = (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.UNSUPPORTED_VERSION)


async def describe_any_group(
    admin: Admin, name: str, timeout_ms: float | None = None, group_type: str = ""
) -> tuple[GroupDescription, Details | None]:
    """A group, and what only its kind has; `group_type`, if known, saves asking for other kinds.

    Raises ClientError; BrokerError(GROUP_ID_NOT_FOUND) if there is none of any kind.
    """
    kinds = [group_type] if group_type else ["", SHARE, STREAMS]
    for kind in kinds:
        try:
            if kind == SHARE:
                share = await admin.describe_share_group(name, timeout_ms=timeout_ms)
                return _of_share_group(share), share
            if kind == STREAMS:
                streams = await admin.describe_streams_group(name, timeout_ms=timeout_ms)
                return _of_streams_group(streams), streams
            return await admin.describe_group(name, timeout_ms=timeout_ms), None
        except BrokerError as error:
            if error.code not in _OTHER_KIND:
                raise
    raise BrokerError(ErrorCode.GROUP_ID_NOT_FOUND, f"group {name}")


async def find_group(
    admin: Admin, name: str, timeout_ms: float | None = None
) -> GroupDescription | None:
    """The group of this name, of any kind; None if there is none. Raises ClientError."""
    try:
        group, _ = await describe_any_group(admin, name, timeout_ms)
    except BrokerError as error:
        if error.code is not ErrorCode.GROUP_ID_NOT_FOUND:
            raise
        return None
    return group


async def stored_offsets(
    admin: Admin, group: GroupDescription, timeout_ms: float | None = None
) -> dict[TopicPartition, int]:
    """Where the group would go on: committed offsets, or start offsets. Raises ClientError."""
    if group.protocol_type != SHARE:
        return await admin.list_group_offsets(group.group_id, timeout_ms=timeout_ms)
    queues = await admin.list_share_group_offsets(group.group_id, timeout_ms=timeout_ms)
    return {p: each.start_offset for p, each in queues.items() if each.start_offset is not None}


def _of_share_group(group: ShareGroupDescription) -> GroupDescription:
    members = [
        MemberDescription(each.member_id, None, each.client_id, each.client_host, each.assignment)
        for each in group.members
    ]
    return GroupDescription(group.group_id, group.state, SHARE, group.assignor, members)


def _of_streams_group(group: StreamsGroupDescription) -> GroupDescription:
    """A member's partitions are those that its active tasks read."""
    sources = {
        part.subtopology_id: (*part.source_topics, *part.repartition_source_topics)
        for part in group.subtopologies
    }
    members = [
        MemberDescription(
            each.member_id,
            None,
            each.client_id,
            each.client_host,
            [
                TopicPartition(topic, task.partition)
                for task in each.active_tasks
                for topic in sources.get(task.subtopology_id, ())
            ],
        )
        for each in group.members
    ]
    return GroupDescription(group.group_id, group.state, STREAMS, "", members)
