"""Request handlers that list groups and show one group's members, offsets, lag and rebalances."""

from __future__ import annotations

from collections.abc import Sequence
from http import HTTPStatus
from typing import Final

from minikafka.console.asking import Arguments, Json, Refusal, long
from minikafka.console.watching.readings import Question
from minikafka.console.watching.rebalances import GroupHistory, member_names
from minikafka.console.watching.visit import Visit, sentences
from minikafka.operations import GroupLag, group_lags, list_groups
from minikafka.operations.topics import partition_name
from minikafka_client import (
    GroupListing,
    MemberDescription,
    StreamsGroupDescription,
    Task,
    TopicPartition,
)

_LISTED_A_SECOND: Final = 500
_DESCRIBED_A_SECOND: Final = 5
_PARTITIONS_A_SECOND: Final = 300
_MEMBERS_SHOWN: Final = 100
_OWNED_SHOWN: Final = 24


def listing_question(visit: Visit) -> Question[tuple[list[GroupListing], list[str]]]:
    """Return the cached query for all groups, sorted by name, and notes about any missing
    groups.
    """

    async def ask() -> tuple[list[GroupListing], list[str]]:
        survey = await visit.survey()
        return await list_groups(survey), sentences(survey.gaps)

    return Question("groups", ask, lambda found: max(1, len(found[0]) / _LISTED_A_SECOND))


async def _listed(visit: Visit, arguments: Arguments) -> tuple[Sequence[GroupListing], Json]:
    groups, missing = await visit.readings.get(listing_question(visit))
    rows, place = arguments.page_of([each for each in groups if arguments.matches(each.group_id)])
    return rows, place | {"missing": missing}


async def listing(visit: Visit, arguments: Arguments) -> Json:
    """Return one page of the list of groups."""
    groups, place = await _listed(visit, arguments)
    rows = [{"id": g.group_id, "type": g.group_type or "classic", "state": g.state} for g in groups]
    return {"rows": rows, **place}


async def lags(visit: Visit, arguments: Arguments) -> list[tuple[str, str | None]]:
    """Return the name and total lag of each group on one page of the list."""
    names = tuple(each.group_id for each in (await _listed(visit, arguments))[0])

    async def ask() -> tuple[list[tuple[str, str | None]], float]:
        found = await group_lags(await visit.survey(), names)
        every_s = len(names) / _DESCRIBED_A_SECOND + sum(map(_cost_s, found))
        return [(each.group.group_id, long(_lag(each))) for each in found], every_s

    return (await visit.readings.get(Question(("lags", names), ask, lambda found: found[1])))[0]


async def single(visit: Visit, arguments: Arguments) -> Json:
    """Return the details of one group, with one page of its partitions."""
    name = arguments.text("id")
    history = visit.history.groups.get(name, GroupHistory)

    async def ask() -> tuple[GroupLag, list[str]]:
        survey = await visit.survey()
        for found in await group_lags(survey, [name]):
            history.look(visit.now_ms(), found.group, _cost_s(found))
            if (lag := _lag(found)) is not None and not survey.gaps:
                history.lags.add(visit.now_ms(), lag, _cost_s(found))
            return found, sentences(survey.gaps)
        raise Refusal(" ".join(sentences(survey.gaps)), HTTPStatus.NOT_FOUND)

    question = Question(("group", name), ask, lambda found: max(0.3, _cost_s(found[0])))
    found, missing = await visit.readings.get(question)
    group, partitions = found.group, found.partitions
    names = member_names(group.members)
    owners: dict[TopicPartition, list[str]] = {}
    for member in group.members:
        for owned in member.assignment:
            owners.setdefault(owned, []).append(names[member.member_id])
    shown, place = arguments.page_of(partitions)
    details = found.details
    threads = details.members if isinstance(details, StreamsGroupDescription) else []
    standbys = {each.member_id: each.standby_tasks for each in threads}
    return {
        "type": found.group_type or await _listed_type(visit, name),
        "state": group.state,
        "assignor": group.protocol,
        "members": [
            _member(m, names[m.member_id], standbys.get(m.member_id, []))
            for m in sorted(group.members)[:_MEMBERS_SHOWN]
        ],
        "memberCount": len(group.members),
        "topics": sorted({each.place.topic for each in partitions}),
        "rows": [
            {
                "topic": each.place.topic,
                "partition": each.place.partition,
                "committed": long(each.offset),
                "end": long(each.end_offset),
                "lag": long(each.lag),
                "owners": owners.get(each.place, [])[:_OWNED_SHOWN],
            }
            for each in shown
        ],
        **place,
        "lags": list(history.lags.points),
        "timeline": history.timeline.shown(),
        "missing": missing,
    }


async def _listed_type(visit: Visit, name: str) -> str:
    """Return a group's type from the list of groups, or an empty string if it is not listed yet.

    The group's description does not distinguish classic groups from consumer groups.
    """
    groups, _ = await visit.readings.glance(listing_question(visit)) or ([], [])
    return next((each.group_type or "classic" for each in groups if each.group_id == name), "")


def _member(member: MemberDescription, name: str, standbys: list[Task]) -> Json:
    return {
        "id": member.member_id,
        "name": name,
        "client": member.client_id,
        # Java formats an address with a leading slash.
        "host": member.client_host.removeprefix("/"),
        "instance": member.instance_id,
        "owns": [partition_name(each) for each in sorted(member.assignment)[:_OWNED_SHOWN]],
        "ownsCount": len(member.assignment),
        "standbys": [str(each) for each in standbys[:_OWNED_SHOWN]],
    }


def _lag(group: GroupLag) -> int | None:
    return group.total_lag if any(each.lag is not None for each in group.partitions) else None


def _cost_s(group: GroupLag) -> float:
    return (len(group.partitions) + len(group.group.members)) / _PARTITIONS_A_SECOND
