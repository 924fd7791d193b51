"""Request handlers that list groups with their members, topics and lag."""

from collections.abc import Callable, Mapping, Sequence
from itertools import batched
from operator import attrgetter
from typing import Any, Final, NamedTuple

from minikafka.console.arguments import Arguments, Json, long
from minikafka.console.views.lag_causes import lag_causes
from minikafka.console.watching.query_cache import Query
from minikafka.console.watching.session import Session, describe_gaps, known_total
from minikafka.operations import GroupLag, list_groups
from minikafka.operations.groups import lags_of_listed
from minikafka_client import AuthorizationError, GroupListing

_LISTED_A_SECOND: Final = 500
_DESCRIBED_A_SECOND: Final = 5
_BATCHED_A_SECOND: Final = 100
_PARTITIONS_A_SECOND: Final = 300
_GROUPS_AT_ONCE: Final = 1000
_TOPICS_SHOWN: Final = 3
_HIDDEN: Final = (
    "The console's user lacks the Describe permission on the cluster, so brokers list only the "
    "groups that it is authorized to describe."
)
_FIGURES: Final[Mapping[str, Callable[[_Summary], Any]]] = {
    "members": attrgetter("members"),
    "topics": attrgetter("topics"),
    "lag": lambda each: each.totals.lag_limit or each.totals.lag,
    "lost": attrgetter("totals.lost"),
    "cause": attrgetter("cause"),
}


class LagTotals(NamedTuple):
    """A group's lag and lost offsets, which are None if they are unknown or it has no offsets.

    `lag_limit` is set if `lag` is unknown only because the group has not committed.
    """

    lag: int | None
    lag_limit: int | None
    lost: int | None
    is_partial: bool

    def shown(self) -> Json:
        figures = {"lag": self.lag, "lagLimit": self.lag_limit, "lost": self.lost}
        return {name: long(n) for name, n in figures.items()} | {"isPartial": self.is_partial}


class _Summary(NamedTuple):
    """The member count, topics and lag that the group list shows for one group. The console caches
    this summary instead of the per-partition data, which can be large.
    """

    members: int
    topics: list[str]
    topic_count: int
    totals: LagTotals
    cause: str | None


class _Summaries(NamedTuple):
    of_groups: Mapping[str, _Summary]
    missing: list[str]
    ttl_s: float


def listing_query(session: Session) -> Query[tuple[list[GroupListing], list[str]]]:
    """Return a cacheable query that lists all groups, sorted by name. The query's result also has
    notes about any groups that could not be listed.
    """

    async def ask() -> tuple[list[GroupListing], list[str]]:
        survey = await session.survey()
        groups, topology = await list_groups(survey), session.history.topology
        # Describing the quorum needs the same permission as listing all groups.
        is_denied = isinstance(
            (topology or await session.topology()).quorum_error, AuthorizationError
        )
        return groups, describe_gaps(survey.gaps) + ([_HIDDEN] if is_denied else [])

    return Query("groups", ask, lambda found: max(1, len(found[0]) / _LISTED_A_SECOND))


async def listing(session: Session, arguments: Arguments) -> Json:
    """Return one page of the list of groups, in the order that the `sort` argument selects.

    Each row's `figures` field holds the group's member count, topics and lag. The field is null if
    this data is unavailable or still loading, and `isPending` is true while it is loading.
    `isComplete` is false if some groups could not be listed. If no group was found in that case,
    `total` is null instead of zero.
    """
    groups, paging, query = await _listed(session, arguments)
    found = await session.cache.get_briefly(query)
    summaries = found.of_groups if found else {}
    rows = [
        {"id": each.group_id, "type": _type(each), "state": each.state}
        | {"figures": _figures(summaries.get(each.group_id))}
        for each in groups
    ]
    missing = list(dict.fromkeys(paging["missing"] + (found.missing if found else [])))
    state = {"isPending": found is None, "isComplete": not paging["missing"], "missing": missing}
    total = known_total(paging["total"], paging["missing"])
    return {"rows": rows, **paging, **state, "total": total}


async def lags(session: Session, arguments: Arguments) -> list[tuple[str, str | None]]:
    """Return the name and total lag of each group on the requested page of the list of groups."""
    groups, _, query = await _listed(session, arguments)
    found = (await session.cache.get(query)).of_groups
    names = [each.group_id for each in groups if each.group_id in found]
    return [(name, long(found[name].totals.lag)) for name in names]


async def _listed(
    session: Session, arguments: Arguments
) -> tuple[Sequence[GroupListing], Json, Query[_Summaries]]:
    """Return the groups on the requested page, the paging information, and a query that fetches the
    summaries of those groups.

    If the list is sorted by a field of the summaries, such as the lag, the query fetches the
    summaries of all groups instead.
    """
    groups, missing = await session.cache.get(listing_query(session))
    keys: dict[str, Callable[[GroupListing], Any]] = {
        "id": lambda group: group.group_id.casefold(),
        "state": attrgetter("state"),
        "type": _type,
    }
    query, figures = None, {}
    if (field := arguments.sort_field) in _FIGURES:
        query = _summaries_query(session, groups, "all")
        found = (await session.cache.get(query)).of_groups
        figures = {name: _FIGURES[field](summary) for name, summary in found.items()}
    keys |= dict.fromkeys(_FIGURES, lambda group: figures.get(group.group_id))
    matching = (each for each in groups if arguments.matches(each.group_id))
    rows, paging = arguments.page_of(arguments.in_order(matching, keys))
    query = query or _summaries_query(session, rows, tuple(each.group_id for each in rows))
    return rows, paging | {"missing": missing}, query


def _summaries_query(
    session: Session, groups: Sequence[GroupListing], key: object
) -> Query[_Summaries]:
    async def ask() -> _Summaries:
        survey, summaries, ttl_s = await session.survey(), {}, 0.0
        for some in batched(groups, _GROUPS_AT_ONCE, strict=False):
            found = await lags_of_listed(survey, some)
            ttl_s += ttl_of(*found)
            for each in found:
                name, now_ms = each.group.group_id, session.now_ms()
                watch = session.history.standalone(name)
                watch.poll(now_ms, each)
                summaries[name] = _summary(watch.attributed(now_ms, each))
                # Groups without members are fetched in batches, which is cheaper.
                ttl_s += 1 / (_DESCRIBED_A_SECOND if each.group.members else _BATCHED_A_SECOND)
        return _Summaries(summaries, describe_gaps(survey.gaps), max(1, ttl_s))

    return Query(("group summaries", key), ask, attrgetter("ttl_s"))


def _summary(group: GroupLag) -> _Summary:
    topics = sorted({each.topic_partition.topic for each in group.partitions})
    return _Summary(
        members=len(group.group.members),
        topics=topics[:_TOPICS_SHOWN],
        topic_count=len(topics),
        totals=lag_totals(group),
        cause=next((each.title for each in lag_causes(group)), None),
    )


def _figures(summary: _Summary | None) -> Json | None:
    if summary is None:
        return None
    return {
        "members": summary.members,
        "topics": summary.topics,
        "topicCount": summary.topic_count,
        **summary.totals.shown(),
        "cause": summary.cause,
    }


def _type(group: GroupListing) -> str:
    return group.group_type or "classic"


def lag_totals(group: GroupLag) -> LagTotals:
    # The page says "unknown" or "up to" instead of "at least 0".
    says_nothing = not group.partitions or (group.is_partial and not group.total_lag)
    has_limit = says_nothing and all(each.end_offset is not None for each in group.partitions)
    return LagTotals(
        lag=None if says_nothing else group.shown_lag,
        lag_limit=(group.possible_lag or None) if has_limit else None,
        lost=group.shown_lost,
        is_partial=group.is_partial,
    )


def ttl_of(*groups: GroupLag) -> float:
    """Return the number of seconds for which to cache groups that were described together.

    Groups with more partitions and members are more expensive to describe, so they are cached for
    longer. That includes the empty partitions of their topics, which are queried but not shown.
    """
    shown = sum(len(each.partitions) + len(each.group.members) for each in groups)
    counts = {name: count for each in groups for name, count in each.partition_counts.items()}
    return max(shown, sum(counts.values())) / _PARTITIONS_A_SECOND
