"""Request handlers that show one group's members, offsets, lag and rebalances."""

from collections.abc import Callable, Collection, Mapping
from http import HTTPStatus
from operator import attrgetter
from typing import Any, Final

from minikafka.console.arguments import Arguments, Json, RequestError, long
from minikafka.console.views.group_list import lag_totals, listing_query, ttl_of
from minikafka.console.views.lag_causes import lag_causes, trend_of, verdict
from minikafka.console.watching.logs import leader_offsets
from minikafka.console.watching.progress import OVERDUE_S, Progress
from minikafka.console.watching.query_cache import Query
from minikafka.console.watching.rebalances import GroupHistory, member_names
from minikafka.console.watching.session import Session, describe_gaps
from minikafka.doctor.observing.tails import read_tail
from minikafka.operations import GroupLag, PartitionProgress, Survey, group_lags
from minikafka.operations.group_progress import TOO_SLOW, has_reached_transaction
from minikafka.operations.topics import partition_name
from minikafka.text.wording import some_of
from minikafka_client import (
    AuthorizationError,
    BrokerError,
    ErrorCode,
    LogMark,
    MemberDescription,
    StreamsGroupDescription,
    Task,
    TopicPartition,
)

_MEMBERS_SHOWN: Final = 100
_OWNED_SHOWN: Final = 24
_TAILS_AT_ONCE: Final = 50
_SORT_KEYS: Final[Mapping[str, Callable[[PartitionProgress], Any]]] = {
    "partition": attrgetter("topic_partition"),
    "committed": attrgetter("offset"),
    "end": attrgetter("end_offset"),
    "lag": attrgetter("lag"),
    "lost": attrgetter("lost"),
}


async def single(session: Session, arguments: Arguments) -> Json:
    """Return a group's state, members, rebalance history and reasons for lag, and the offsets of
    the partitions on the requested page.
    """
    name = arguments.text("id")
    history = session.history.groups.get(name, GroupHistory)
    query = Query(
        ("group", name),
        lambda: _observe(session, name, history),
        lambda found: max(0.3, ttl_of(found[0])),
    )
    found, judgement, missing = await session.cache.get(session.cache.follow(query))
    group, partitions = found.group, found.partitions
    names = member_names(group.members)
    owners: dict[TopicPartition, list[str]] = {}
    for member in group.members:
        for owned in member.assignment:
            owners.setdefault(owned, []).append(names[member.member_id])
    keys = {**_SORT_KEYS, "member": lambda each: owners.get(each.topic_partition)}
    shown, paging = arguments.page_of(arguments.in_order(partitions, keys))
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
        "rows": [_position(each, owners.get(each.topic_partition, [])) for each in shown],
        **paging,
        **lag_totals(found).shown(),
        **judgement,
        "lags": list(history.lags.points),
        "timeline": history.timeline.shown(),
        "missing": missing,
    }


async def _observe(
    session: Session, name: str, history: GroupHistory
) -> tuple[GroupLag, Json, list[str]]:
    """Fetch a group's current state and offsets, and add them to the group's history. Return the
    group, the causes of its lag or else a verdict, and messages about any missing data.
    """
    survey = await session.survey()
    for found in await group_lags(survey, [name]):
        now_ms, every_s, progress = session.now_ms(), ttl_of(found), history.progress
        history.poll(now_ms, found.group, every_s)
        watch = session.history.standalone(name)
        watch.poll(now_ms, found)
        owned = watch.attributed(now_ms, found)
        progress.poll(now_ms, owned)
        is_known = any(each.lag is not None for each in found.partitions) and not survey.gaps
        history.lags.add(now_ms, found.total_lag if is_known else None, every_s)
        history.commits.add(now_ms, sum(each.offset or 0 for each in found.partitions), every_s)
        blocked = await _blocked(session, survey.for_optional_data(), found, progress)
        blocked |= await _read_tails(survey.for_optional_data(), progress, now_ms, blocked)
        progress.excuse(now_ms, blocked)
        trend = trend_of(history.commits.points, history.lags.points, progress.since_ms)
        judged, waits_s = progress.without_markers(owned), progress.waits_s(now_ms)
        reasons = lag_causes(
            judged,
            trend,
            blocked,
            waits_s,
            progress.patience_s,
            standstills_s=progress.standstills_s(now_ms),
            keeps_losing_members=progress.keeps_losing_members,
        )
        causes = [each._asdict() for each in reasons]
        shown = verdict(judged, trend, waits_s) if found.group.members and not causes else None
        return found, {"causes": causes, "verdict": shown}, describe_gaps(survey.gaps)
    raise _absence(survey, name)


def _absence(survey: Survey, name: str) -> RequestError:
    """Return the error for a group that `survey` could not describe."""
    errors = [each.error for each in survey.gaps if each.error is not None]
    if any(isinstance(e, BrokerError) and e.code is ErrorCode.GROUP_ID_NOT_FOUND for e in errors):
        return RequestError(
            f"There is no group {name}. A group without committed offsets is removed after its "
            f"last member has left. {TOO_SLOW}",
            HTTPStatus.NOT_FOUND,
        )
    # Without a response from the coordinator, it is not known whether the group exists.
    is_unknown = any(each.retriable for each in errors)
    status = HTTPStatus.BAD_GATEWAY if is_unknown else HTTPStatus.NOT_FOUND
    return RequestError(" ".join(describe_gaps(survey.gaps)), status)


async def _read_tails(
    survey: Survey, progress: Progress, now_ms: int, blocked: Collection[TopicPartition]
) -> set[TopicPartition]:
    """Find out, once for each stalled position, whether a record is waiting there.

    Return the partitions in which an open transaction hides that. They are read again when it ends.
    """
    stalls = progress.stalls
    undecided: set[TopicPartition] = set()
    due = [
        name
        for name, wait_s in progress.standstills_s(now_ms).items()
        if wait_s >= OVERDUE_S and stalls[name].has_record is None and name not in blocked
    ]

    async def read(name: TopicPartition, timeout_ms: float) -> None:
        stall = stalls[name]
        try:
            is_empty, stall.open_offset = await read_tail(
                survey.admin, stall.row, range(0), timeout_ms
            )
        except AuthorizationError:
            stall.has_record = True  # The lag stands, and another attempt would be denied too.
            return
        if stall.open_offset is None:
            stall.has_record = not is_empty
        else:
            undecided.add(name)

    await survey.each(due[:_TAILS_AT_ONCE], partition_name, read)
    return undecided


async def _blocked(
    session: Session, survey: Survey, group: GroupLag, progress: Progress
) -> set[TopicPartition]:
    """Return the partitions in which a member of the group appears to be blocked by an open
    transaction, because no record is left between its committed and the last stable offset.
    """
    behind = {
        name: stall.open_offset or stall.row.position
        for name, stall in progress.stalls.items()
        if stall.row.member_id
    }
    if not behind:
        return set()
    topology = await session.topology()
    known = [each for each in behind if each in topology.partitions]
    stables = await leader_offsets(survey, topology, known, LogMark.LAST_STABLE)
    ends = {each.topic_partition: each.end_offset or 0 for each in group.partitions}
    return {
        each
        for each, stable in stables.items()
        if stable < ends[each] and has_reached_transaction(behind[each], stable)
    }


def _position(position: PartitionProgress, owners: list[str]) -> Json:
    return {
        "topic": position.topic_partition.topic,
        "partition": position.topic_partition.partition,
        "committed": long(position.offset),
        "end": long(position.end_offset),
        "lag": long(position.lag),
        "possibleLag": long(position.possible_lag),
        "lost": long(position.lost),
        "owners": some_of(owners, _OWNED_SHOWN) if owners else None,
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
        "standbyCount": len(standbys),
    }
