"""Plans and applies a reset or a deletion of a group's offsets.

A reset changes nothing if a partition is unavailable. If it shifted only some offsets, running it
again would shift those a second time.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from minikafka.operations.changes import PartialChangeError, apply_steps
from minikafka.operations.errors import NoOffsetsError, OperationError
from minikafka.operations.group_kinds import SHARE, find_group, stored_offsets
from minikafka.operations.survey import Survey
from minikafka.operations.topics import (
    describe_topics,
    first_offsets_from,
    offsets_at,
    partition_name,
    partitions_of,
)
from minikafka.text.wording import some_of
from minikafka_client import EARLIEST, LATEST, Admin, ClientError, GroupDescription, TopicPartition
from minikafka_client.fetched import by_topic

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
    """The changes that an offset reset will make to one group's committed offsets.

    `left_out` holds the partitions of the group's topics that the default selection omits, because
    they have no committed offset. `is_standalone` says that the reset replaces offsets of a group
    that has never had a member, so that the lack of members does not show that its consumers have
    stopped.
    """

    group_id: str
    changes: list[OffsetChange]
    is_share_group: bool = False
    left_out: Sequence[TopicPartition] = ()
    is_standalone: bool = False


async def plan_reset(
    survey: Survey,
    group_id: str,
    target: ResetTarget,
    topic_partitions: Iterable[TopicPartition] | None = None,
    *,
    is_share_group: bool = False,
    whole_topics: bool = False,
) -> ResetPlan:
    """Compute the offsets that an offset reset would give a group, without committing them.

    Each offset is clamped between the start and the end of the partition's log. If
    `topic_partitions` is None, the reset covers the partitions for which `target` gives explicit
    offsets, or else all partitions in which the group has offsets. `whole_topics` extends the
    latter to the other partitions of the same topics, unless the offsets are shifted.

    A partition whose leader does not respond is omitted and recorded as a failure in `survey`.
    `is_share_group` sets the type of a group that does not exist yet.

    Raises OperationError if the reset is impossible, and ClientError if the group's coordinator
    does not respond.
    """
    group = await survey.request(partial(find_group, survey.admin, group_id))
    stored: Offsets = {}
    left_out: list[TopicPartition] = []
    if group is not None:
        if is_share_group and group.protocol_type != SHARE:
            raise OperationError(f"{group_id} is not a share group")
        is_share_group = group.protocol_type == SHARE
        stored = await survey.request(partial(stored_offsets, survey.admin, group))
    if isinstance(target, ToOffsets):
        wanted = _with_explicit_offsets(target, topic_partitions)
    elif topic_partitions is not None:
        wanted = list(topic_partitions)
    else:
        wanted, left_out = await _default_selection(
            survey, group_id, stored, whole_topics=whole_topics and not isinstance(target, ShiftBy)
        )
    if isinstance(target, ToTime):
        new = await first_offsets_from(survey, wanted, target.timestamp_ms)
    else:
        new = await _within_logs(
            survey, {p: _requested_offset(target, p, stored.get(p)) for p in wanted}
        )
    changes = [OffsetChange(p, stored.get(p), new[p]) for p in wanted if p in new]
    # A script that gives a new group its first offsets replaces none.
    replaces = any(before not in (None, after) for _, before, after in changes)
    is_standalone = replaces and group is not None and not group.protocol_type
    return ResetPlan(group_id, changes, is_share_group, left_out, is_standalone)


def _with_explicit_offsets(
    target: ToOffsets, selected: Iterable[TopicPartition] | None
) -> list[TopicPartition]:
    """Return the selected partitions for which `target` has an offset. None selects all."""
    wanted = [p for p in (target.offsets if selected is None else selected) if p in target.offsets]
    if not wanted:
        raise OperationError(
            "the file or group to copy from has no offsets for the selected partitions"
        )
    return wanted


async def _default_selection(
    survey: Survey, group_id: str, stored: Offsets, *, whole_topics: bool
) -> tuple[list[TopicPartition], list[TopicPartition]]:
    """Divide the partitions of a group's topics into those to reset and those to leave out."""
    topics = await describe_topics(survey, {topic for topic, _ in stored}, if_exists=True)
    wanted, left_out = sorted(partitions_of(topics)), []
    if not whole_topics:
        left_out = [each for each in wanted if each not in stored]
        wanted = [each for each in wanted if each in stored]
    if not wanted:
        raise NoOffsetsError(
            f"the group {group_id} has no committed offsets; specify the topics to reset"
        )
    return wanted, left_out


async def apply_reset(admin: Admin, plan: ResetPlan) -> None:
    """Reset a group's offsets to the values in `plan`, creating the group if necessary.

    Raises OperationError if the group has members, and PartialChangeError if the coordinator
    accepts only some of the offsets.
    """
    group = await find_group(admin, plan.group_id)
    if group is not None and group.members:
        raise OperationError(
            f"the group {plan.group_id} has members; stop them before you reset its offsets"
        )
    alter = admin.alter_share_group_offsets if plan.is_share_group else admin.alter_group_offsets
    try:
        if plan.changes:
            await alter(plan.group_id, {each.topic_partition: each.after for each in plan.changes})
    except ClientError as error:
        # The coordinator accepts or rejects each partition separately, for example by its ACLs.
        read = partial(_applied, admin, plan)
        if done := await Survey(admin).try_request("offsets", read):
            raise PartialChangeError(error, f"reset in {plan.group_id}", done) from error
        raise


async def require_unchanged(admin: Admin, plan: ResetPlan) -> None:
    """Raise OperationError if an offset has moved since `plan` was made, without a member."""
    group = await find_group(admin, plan.group_id)
    if group is None or group.members:
        return
    now = await stored_offsets(admin, group)
    if moved := [partition_name(p) for p, before, _ in plan.changes if now.get(p) != before]:
        raise OperationError(
            f"nothing was reset, because the offsets in {some_of(moved, 5)} have changed since the "
            "preview; stop any consumer that uses assign(), and preview the reset again"
        )


async def _applied(admin: Admin, plan: ResetPlan, timeout_ms: float) -> list[str]:
    group = await find_group(admin, plan.group_id, timeout_ms)
    now = {} if group is None else await stored_offsets(admin, group, timeout_ms)
    return [partition_name(p) for p, before, after in plan.changes if before != after == now.get(p)]


async def delete_offsets(
    admin: Admin, group: GroupDescription, topic_partitions: Iterable[TopicPartition]
) -> None:
    """Delete a group's offsets in the given partitions, or a share group's in their whole topics.

    The coordinator accepts or rejects each topic separately, so each gets its own request.
    """
    name = group.group_id
    steps = {
        topic: partial(admin.delete_share_group_offsets, name, [topic])
        if group.protocol_type == SHARE
        else partial(admin.delete_group_offsets, name, [(topic, n) for n in numbers])
        for topic, numbers in by_topic(topic_partitions).items()
    }
    await apply_steps(steps, "deleted the offsets in")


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
