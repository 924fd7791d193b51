"""Request handlers that show one group's members, offsets, lag and rebalances."""

from __future__ import annotations

from collections.abc import Sequence
from http import HTTPStatus
from typing import Final

from minikafka.console.arguments import Arguments, Json, RequestError, long
from minikafka.console.watching.query_cache import Query
from minikafka.console.watching.rebalances import GroupHistory, member_names
from minikafka.console.watching.session import Session, describe_gaps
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


def listing_query(session: Session) -> Query[tuple[list[GroupListing], list[str]]]:
    """Return a cacheable query that lists all groups, sorted by name. The query's result also has
    notes about any groups that could not be listed.
    """

    async def ask() -> tuple[list[GroupListing], list[str]]:
        survey = await session.survey()
        return await list_groups(survey), describe_gaps(survey.gaps)

    return Query("groups", ask, lambda found: max(1, len(found[0]) / _LISTED_A_SECOND))


async def _listed(session: Session, arguments: Arguments) -> tuple[Sequence[GroupListing], Json]:
    groups, missing = await session.cache.get(listing_query(session))
    rows, paging = arguments.page_of([each for each in groups if arguments.matches(each.group_id)])
    return rows, paging | {"missing": missing}


async def listing(session: Session, arguments: Arguments) -> Json:
    """Return one page of the list of groups."""
    groups, paging = await _listed(session, arguments)
    rows = [{"id": g.group_id, "type": g.group_type or "classic", "state": g.state} for g in groups]
    return {"rows": rows, **paging}


async def lags(session: Session, arguments: Arguments) -> list[tuple[str, str | None]]:
    """Return the name and total lag of each group on the requested page of the list of groups."""
    names = tuple(each.group_id for each in (await _listed(session, arguments))[0])

    async def ask() -> tuple[list[tuple[str, str | None]], float]:
        found = await group_lags(await session.survey(), names)
        every_s = len(names) / _DESCRIBED_A_SECOND + sum(map(_cost_s, found))
        return [(each.group.group_id, long(_lag(each))) for each in found], every_s

    return (await session.cache.get(Query(("lags", names), ask, lambda found: found[1])))[0]


async def single(session: Session, arguments: Arguments) -> Json:
    """Return a group's state, members and rebalance history, and the committed offset and lag of
    the partitions on the requested page.
    """
    name = arguments.text("id")
    history = session.history.groups.get(name, GroupHistory)

    async def ask() -> tuple[GroupLag, list[str]]:
        survey = await session.survey()
        for found in await group_lags(survey, [name]):
            history.poll(session.now_ms(), found.group, _cost_s(found))
            if (lag := _lag(found)) is not None and not survey.gaps:
                history.lags.add(session.now_ms(), lag, _cost_s(found))
            return found, describe_gaps(survey.gaps)
        raise RequestError(" ".join(describe_gaps(survey.gaps)), HTTPStatus.NOT_FOUND)

    query = Query(("group", name), ask, lambda found: max(0.3, _cost_s(found[0])))
    found, missing = await session.cache.get(query)
    group, partitions = found.group, found.partitions
    names = member_names(group.members)
    owners: dict[TopicPartition, list[str]] = {}
    for member in group.members:
        for owned in member.assignment:
            owners.setdefault(owned, []).append(names[member.member_id])
    shown, paging = arguments.page_of(partitions)
    details = found.details
    threads = details.members if isinstance(details, StreamsGroupDescription) else []
    standbys = {each.member_id: each.standby_tasks for each in threads}
    return {
        "type": found.group_type or await _listed_type(session, name),
        "state": group.state,
        "assignor": group.protocol,
        "members": [
            _member(m, names[m.member_id], standbys.get(m.member_id, []))
            for m in sorted(group.members)[:_MEMBERS_SHOWN]
        ],
        "memberCount": len(group.members),
        "topics": sorted({each.topic_partition.topic for each in partitions}),
        "rows": [
            {
                "topic": each.topic_partition.topic,
                "partition": each.topic_partition.partition,
                "committed": long(each.offset),
                "end": long(each.end_offset),
                "lag": long(each.lag),
                "owners": owners.get(each.topic_partition, [])[:_OWNED_SHOWN],
            }
            for each in shown
        ],
        **paging,
        "lags": list(history.lags.points),
        "timeline": history.timeline.shown(),
        "missing": missing,
    }


async def _listed_type(session: Session, name: str) -> str:
    """Return a group's type as ListGroups reports it, or an empty string if the cached ListGroups
    result does not include the group yet.

    Describing a group does not reveal whether it uses the classic or the consumer protocol.
    """
    groups, _ = await session.cache.get_briefly(listing_query(session)) or ([], [])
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
