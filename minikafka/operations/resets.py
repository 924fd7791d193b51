"""Plans and applies a reset of a group's offsets."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import partial
from typing import NamedTuple

from minikafka.operations.errors import NoOffsetsError, OperationError
from minikafka.operations.group_kinds import SHARE, find_group, stored_offsets
from minikafka.operations.survey import Survey
from minikafka.operations.topics import (
    describe_topics,
    first_offsets_from,
    offsets_at,
    partition_name,
)
from minikafka_client import EARLIEST, LATEST, Admin, TopicPartition

Offsets = Mapping[TopicPartition, int]


class ToTime(NamedTuple):
    """An offset reset to the first record at or after a timestamp, in milliseconds since the epoch.
    The timestamp may also be EARLIEST or LATEST, for the start or the end of the log.
    """

    timestamp_ms: int


class ToOffset(NamedTuple):
    """An offset reset that sets a group's offset to the same value in every partition."""

    offset: int


class ShiftBy(NamedTuple):
    """An offset reset that moves each of a group's offsets forward by `distance`, or back if
    `distance` is negative.
    """

    distance: int


class ToCurrent(NamedTuple):
    """An offset reset that keeps a group's committed offsets. A partition without a committed
    offset is reset to the end of its log.
    """


class ToOffsets(NamedTuple):
    """An offset reset that sets a group's offsets to explicit values, such as those from a file or
    from another group.
    """

    offsets: Offsets


ResetTarget = ToTime | ToOffset | ShiftBy | ToCurrent | ToOffsets


class OffsetChange(NamedTuple):
    """The change that an offset reset will make to a group's offset in one partition. `before` is
    None if no offset is committed.
    """

    topic_partition: TopicPartition
    before: int | None
    after: int


class ResetPlan(NamedTuple):
    """The changes that an offset reset will make to one group's committed offsets."""

    group_id: str
    changes: list[OffsetChange]
    is_share_group: bool = False


async def plan_reset(
    survey: Survey,
    group_id: str,
    target: ResetTarget,
    topic_partitions: Iterable[TopicPartition] | None = None,
    *,
    is_share_group: bool = False,
) -> ResetPlan:
    """Compute the offsets that an offset reset would give a group, without committing them.

    Each offset is clamped between the start and the end of the partition's log. If
    `topic_partitions` is None, the reset covers the partitions for which `target` gives explicit
    offsets, or else all partitions in which the group has offsets. A partition whose leader does
    not respond is omitted and recorded as a failure in `survey`. `is_share_group` sets the type of
    a group that does not exist yet.

    Raises OperationError if the reset is impossible, and ClientError if the group's coordinator
    does not respond.
    """
    group = await survey.request(partial(find_group, survey.admin, group_id))
    stored: Offsets = {}
    if group is not None:
        if is_share_group and group.protocol_type != SHARE:
            raise OperationError(f"{group_id} is not a share group")
        is_share_group = group.protocol_type == SHARE
        stored = await survey.request(partial(stored_offsets, survey.admin, group))
    if isinstance(target, ToOffsets):
        wanted = [
            p
            for p in (target.offsets if topic_partitions is None else topic_partitions)
            if p in target.offsets
        ]
        if not wanted:
            raise OperationError(
                "the file or group to copy from has no offsets for the selected partitions"
            )
    else:
        wanted = (
            await _in_existing_topics(survey, sorted(stored))
            if topic_partitions is None
            else list(topic_partitions)
        )
        if not wanted:
            raise NoOffsetsError(
                f"the group {group_id} has no committed offsets; specify the topics to reset"
            )
    if isinstance(target, ToTime):
        new = await first_offsets_from(survey, wanted, target.timestamp_ms)
    else:
        new = await _within_logs(
            survey, {p: _requested_offset(target, p, stored.get(p)) for p in wanted}
        )
    changes = [OffsetChange(p, stored.get(p), new[p]) for p in wanted if p in new]
    return ResetPlan(group_id, changes, is_share_group)


async def apply_reset(admin: Admin, plan: ResetPlan) -> None:
    """Reset a group's offsets to the values in `plan`, creating the group if necessary.

    Raises OperationError if the group has members.
    """
    group = await find_group(admin, plan.group_id)
    if group is not None and group.members:
        raise OperationError(
            f"the group {plan.group_id} has members; stop them before you reset its offsets"
        )
    alter = admin.alter_share_group_offsets if plan.is_share_group else admin.alter_group_offsets
    if plan.changes:
        await alter(
            plan.group_id, {change.topic_partition: change.after for change in plan.changes}
        )


async def _in_existing_topics(
    survey: Survey, topic_partitions: list[TopicPartition]
) -> list[TopicPartition]:
    topics = await describe_topics(
        survey, {topic_partition.topic for topic_partition in topic_partitions}, if_exists=True
    )
    return [
        topic_partition for topic_partition in topic_partitions if topic_partition.topic in topics
    ]


def _requested_offset(
    target: ToOffset | ShiftBy | ToCurrent | ToOffsets,
    topic_partition: TopicPartition,
    stored: int | None,
) -> int | None:
    """Return the offset that an offset reset requests for a partition, or None if it requests the
    end of the log.
    """
    if isinstance(target, ToOffset):
        return target.offset
    if isinstance(target, ToOffsets):
        return target.offsets[topic_partition]
    if isinstance(target, ToCurrent):
        return stored
    if stored is None:
        raise OperationError(f"{partition_name(topic_partition)} has no committed offset to shift")
    return stored + target.distance


async def _within_logs(
    survey: Survey, requested: Mapping[TopicPartition, int | None]
) -> dict[TopicPartition, int]:
    starts = await offsets_at(survey, requested, EARLIEST)
    ends = await offsets_at(survey, starts, LATEST)
    found = {}
    for topic_partition, end in ends.items():
        aim = requested[topic_partition]
        found[topic_partition] = (
            end.offset if aim is None else min(max(aim, starts[topic_partition].offset), end.offset)
        )
    return found
