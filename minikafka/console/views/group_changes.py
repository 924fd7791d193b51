"""Request handlers that reset or delete a group's offsets, or delete the group."""

from __future__ import annotations

from minikafka.console.asking import INT32_MAX, INT64_MAX, Arguments, Json, Refusal, long
from minikafka.console.watching.visit import Visit, sentences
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
from minikafka.operations.group_kinds import SHARE
from minikafka_client import EARLIEST, LATEST, TopicPartition


def _target(arguments: Arguments) -> ResetTarget:
    match arguments.choice("to", ("earliest", "latest", "time", "offset", "shift")):
        case "earliest":
            return ToTime(EARLIEST)
        case "latest":
            return ToTime(LATEST)
        case "time":
            return ToTime(arguments.number("number"))
        case "offset":
            return ToOffset(arguments.number("number"))
        case _:
            return ShiftBy(arguments.number("number", -INT64_MAX))


async def _places(visit: Visit, topic: str) -> list[TopicPartition]:
    numbers = (await visit.topology()).topic(topic).partitions
    return [TopicPartition(topic, number) for number in numbers]


async def plan(visit: Visit, arguments: Arguments) -> Json:
    """Return the old and new offsets of a planned reset, for one topic or for all topics.

    The request fails if the offsets of any partition are unavailable.
    """
    places = await _places(visit, arguments.text("topic")) if arguments.has("topic") else None
    survey = await visit.survey()
    planned = await plan_reset(survey, arguments.text("id"), _target(arguments), places)
    if survey.gaps:
        raise Refusal(" ".join(sentences(survey.gaps)))
    moves = [
        {"topic": topic, "partition": number, "old": long(before), "new": long(after)}
        for (topic, number), before, after in planned.changes
    ]
    return {"moves": moves}


async def reset(visit: Visit, arguments: Arguments) -> None:
    """Commit exactly the offsets that the plan showed, even if the logs have grown since then."""
    changes = [
        OffsetChange(
            TopicPartition(move.text("topic"), move.number("partition", most=INT32_MAX)),
            move.number_or("old", None),
            move.number("new"),
        )
        for move in arguments.objects("moves")
    ]
    shown = ResetPlan(arguments.text("id"), changes, arguments.text("type", "") == SHARE)
    await apply_reset(await visit.admin(), shown)


async def forget(visit: Visit, arguments: Arguments) -> None:
    """Delete a group's offsets in one topic."""
    admin, group, topic = await visit.admin(), arguments.text("id"), arguments.text("topic")
    if arguments.text("type", "") == SHARE:
        await admin.delete_share_group_offsets(group, [topic])
    else:
        await admin.delete_group_offsets(group, await _places(visit, topic))


async def delete(visit: Visit, arguments: Arguments) -> None:
    """Delete a group that has no members."""
    await (await visit.admin()).delete_group(arguments.text("id"))
