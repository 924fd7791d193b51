"""Request handlers that reset or delete a group's offsets, or delete the group."""

from typing import Final

from minikafka.console.arguments import INT32_MAX, INT64_MAX, Arguments, Json, RequestError, long
from minikafka.console.views.lag_causes import STANDALONE
from minikafka.console.watching.session import Session, describe_gaps
from minikafka.operations import (
    OffsetChange,
    ResetPlan,
    ResetTarget,
    ShiftBy,
    ToOffset,
    ToTime,
    apply_reset,
    plan_reset,
)
from minikafka.operations.group_kinds import SHARE, describe_any_group
from minikafka.operations.resets import delete_offsets, require_unchanged
from minikafka.operations.topics import partition_name
from minikafka_client import EARLIEST, LATEST, TopicPartition

_NEVER_JOINED: Final = (
    "This group has never had a member. If a consumer with assign() is running, stop it first, or "
    "it overwrites the new offsets."
)


def _target(arguments: Arguments) -> ResetTarget:
    match arguments.choice("to", ("earliest", "latest", "time", "offset", "shift")):
        case "earliest":
            return ToTime(EARLIEST)
        case "latest":
            return ToTime(LATEST)
        case "time":
            return ToTime(arguments.timestamp_ms("number"))
        case "offset":
            return ToOffset(arguments.number("number"))
        case _:
            return ShiftBy(arguments.number("number", -INT64_MAX))


async def _partitions_of(session: Session, topic: str) -> list[TopicPartition]:
    numbers = (await session.topology()).topic(topic).partitions
    return [TopicPartition(topic, number) for number in numbers]


async def _chosen_partitions(session: Session, arguments: Arguments) -> list[TopicPartition] | None:
    if not arguments.has("topic") and not arguments.has("partition"):
        return None
    partitions = await _partitions_of(session, topic := arguments.text("topic"))
    if not arguments.has("partition"):
        return partitions
    chosen = TopicPartition(topic, arguments.number("partition", most=INT32_MAX))
    if chosen not in partitions:
        raise RequestError(f"There is no partition {partition_name(chosen)}.")
    return [chosen]


async def plan(session: Session, arguments: Arguments) -> Json:
    """Preview a reset of a group's offsets, for one partition, one topic or all topics. Return the
    old and new offset of each partition without committing anything.

    The request fails if the offsets of any partition are unavailable.
    """
    topic_partitions = await _chosen_partitions(session, arguments)
    survey = await session.survey()
    planned = await plan_reset(
        survey, arguments.text("id"), _target(arguments), topic_partitions, whole_topics=True
    )
    if survey.gaps:
        raise RequestError(" ".join(describe_gaps(survey.gaps)))
    moves = [
        {"topic": topic, "partition": number, "old": long(before), "new": long(after)}
        for (topic, number), before, after in planned.changes
    ]
    if session.history.standalone(planned.group_id).is_running(session.now_ms()):
        return {"moves": moves, "warning": STANDALONE}
    return {"moves": moves, "warning": _NEVER_JOINED if planned.is_standalone else None}


async def reset(session: Session, arguments: Arguments) -> None:
    """Apply an offset reset that the user has previewed in the console. The group gets exactly the
    previewed offsets, even if the logs have grown since the preview, but not if its own offsets
    have moved.
    """
    changes = [
        OffsetChange(
            TopicPartition(move.text("topic"), move.number("partition", most=INT32_MAX)),
            move.number_or("old", None),
            move.number("new"),
        )
        for move in arguments.objects("moves")
    ]
    shown = ResetPlan(arguments.text("id"), changes, arguments.text("type", "") == SHARE)
    admin = await session.admin()
    await require_unchanged(admin, shown)
    session.history.standalone(shown.group_id).expect_reset(session.now_ms())
    await apply_reset(admin, shown)


async def forget(session: Session, arguments: Arguments) -> None:
    """Delete a group's offsets in one topic."""
    admin, partitions = (
        await session.admin(),
        await _partitions_of(session, arguments.text("topic")),
    )
    group, _ = await describe_any_group(admin, arguments.text("id"))
    await delete_offsets(admin, group, partitions)


async def delete(session: Session, arguments: Arguments) -> None:
    """Delete a group that has no members."""
    await (await session.admin()).delete_group(arguments.text("id"))
