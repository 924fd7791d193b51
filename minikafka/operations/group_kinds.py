"""Describes classic, consumer, share (KIP-932) and streams (KIP-1071) groups in a common format.

The group types use different APIs, and each API reports a group of another type as not found.
"""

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
"""The names "share" and "streams". For a share group or a streams group, the name serves as both
the group type and the protocol type.
"""

Details = ShareGroupDescription | StreamsGroupDescription
_OTHER_KIND: Final = (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.UNSUPPORTED_VERSION)


async def describe_any_group(
    admin: Admin, name: str, timeout_ms: float | None = None, group_type: str = ""
) -> tuple[GroupDescription, Details | None]:
    """Describe a classic, consumer, share or streams group.

    Return a pair: the description in a format common to all group types, and the type-specific
    description of a share or streams group (None for other types). Passing `group_type` avoids
    trying the APIs of the other types. Raises BrokerError with GROUP_ID_NOT_FOUND if the group does
    not exist, and ClientError for other failures.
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
    """Return the description of a group of any type, or None if the group does not exist."""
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
    """Return a group's committed offsets, or the start offsets of a share group."""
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
    """Convert the description of a streams group to the format that all group types share. The
    partitions of each member are the input partitions of its active tasks.
    """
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
