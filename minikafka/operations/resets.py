"""Setting a group's offsets: first a plan with the old and the new ones, then the change."""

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
    """To the first record from this time on (ms since 1970), or to EARLIEST or LATEST."""

    timestamp_ms: int


class ToOffset(NamedTuple):
    """To the same offset in every partition."""

    offset: int


class ShiftBy(NamedTuple):
    """Forwards, or back if negative."""

    distance: int


class ToCurrent(NamedTuple):
    """To what is stored; a partition without an offset goes to its end."""


class ToOffsets(NamedTuple):
    """To offsets that were saved, or that another group has."""

    offsets: Offsets


ResetTarget = ToTime | ToOffset | ShiftBy | ToCurrent | ToOffsets


class OffsetChange(NamedTuple):
    """`before` is None if the group has no offset there."""

    place: TopicPartition
    before: int | None
    after: int


class ResetPlan(NamedTuple):
    """The offsets that a group would get."""

    group_id: str
    changes: list[OffsetChange]
    is_share_group: bool = False


async def plan_reset(
    survey: Survey,
    group_id: str,
    target: ResetTarget,
    places: Iterable[TopicPartition] | None = None,
    *,
    is_share_group: bool = False,
) -> ResetPlan:
    """The new offsets, each within its log; a partition whose leader does not tell is a gap.

    Without `places` it is about those of ToOffsets, else about all that the group has offsets of.
    `is_share_group` says what a group becomes that is not there yet.
    Raises OperationError, and ClientError if the group's coordinator does not answer.
    """
    group = await survey.answer(partial(find_group, survey.admin, group_id))
    stored: Offsets = {}
    if group is not None:
        if is_share_group and group.protocol_type != SHARE:
            raise OperationError(f"{group_id} is no share group")
        is_share_group = group.protocol_type == SHARE
        stored = await survey.answer(partial(stored_offsets, survey.admin, group))
    if isinstance(target, ToOffsets):
        wanted = [p for p in (target.offsets if places is None else places) if p in target.offsets]
        if not wanted:
            raise OperationError("there are no offsets to take")
    else:
        wanted = await _still_there(survey, sorted(stored)) if places is None else list(places)
        if not wanted:
            raise NoOffsetsError(f"{group_id} has no offsets: name topics")
    if isinstance(target, ToTime):
        new = await first_offsets_from(survey, wanted, target.timestamp_ms)
    else:
        new = await _within_logs(survey, {p: _aim(target, p, stored.get(p)) for p in wanted})
    changes = [OffsetChange(p, stored.get(p), new[p]) for p in wanted if p in new]
    return ResetPlan(group_id, changes, is_share_group)


async def apply_reset(admin: Admin, plan: ResetPlan) -> None:
    """Store the offsets; a group that is not there is made. OperationError, ClientError."""
    group = await find_group(admin, plan.group_id)
    if group is not None and group.members:
        raise OperationError(f"{plan.group_id} has members: offsets can be set when they have left")
    alter = admin.alter_share_group_offsets if plan.is_share_group else admin.alter_group_offsets
    if plan.changes:
        await alter(plan.group_id, {change.place: change.after for change in plan.changes})


async def _still_there(survey: Survey, places: list[TopicPartition]) -> list[TopicPartition]:
    topics = await describe_topics(survey, {place.topic for place in places}, if_exists=True)
    return [place for place in places if place.topic in topics]


def _aim(
    target: ToOffset | ShiftBy | ToCurrent | ToOffsets, place: TopicPartition, stored: int | None
) -> int | None:
    """None stands for the end of the log."""
    if isinstance(target, ToOffset):
        return target.offset
    if isinstance(target, ToOffsets):
        return target.offsets[place]
    if isinstance(target, ToCurrent):
        return stored
    if stored is None:
        raise OperationError(f"{partition_name(place)}: no stored offset to shift")
    return stored + target.distance


async def _within_logs(
    survey: Survey, aims: Mapping[TopicPartition, int | None]
) -> dict[TopicPartition, int]:
    starts = await offsets_at(survey, aims, EARLIEST)
    ends = await offsets_at(survey, starts, LATEST)
    found = {}
    for place, end in ends.items():
        aim = aims[place]
        found[place] = (
            end.offset if aim is None else min(max(aim, starts[place].offset), end.offset)
        )
    return found
