"""Lists groups and computes their members' assignments and their lag."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

from minikafka.operations.coordinators import OFFSETS_TOPIC, list_from_coordinators
from minikafka.operations.group_kinds import SHARE, STREAMS, Details, describe_any_group
from minikafka.operations.survey import Survey
from minikafka.operations.topics import describe_topics, offsets_at
from minikafka_client import (
    LATEST,
    BrokerError,
    ErrorCode,
    GroupDescription,
    GroupListing,
    TopicPartition,
)

_EMPTY: Final = "Empty"
_COMMITTING: Final = ("classic", "consumer")
_GROUPS_PER_REQUEST: Final = 500


class PartitionProgress(NamedTuple):
    """A group's position in one partition. Fields are None if they are absent or unknown.

    As in Kafka's tools, the lag is the end offset minus the committed offset. For a share group,
    `offset` is the start offset, `lag` is the backlog, and `member_id` may list several members.
    """

    topic_partition: TopicPartition
    offset: int | None
    end_offset: int | None
    lag: int | None
    member_id: str | None


class GroupLag(NamedTuple):
    """A group and its position in every partition in which it has an offset or that is assigned to
    one of its members.

    `group_type` is empty for a classic or consumer group that was requested by name. `details` is
    set only for share groups and streams groups.
    """

    group: GroupDescription
    partitions: list[PartitionProgress]
    group_type: str
    details: Details | None = None

    @property
    def total_lag(self) -> int:
        """The total lag of the group over all partitions whose lag is known."""
        return sum(each.lag or 0 for each in self.partitions)


class _GroupSnapshot(NamedTuple):
    """The description and offsets of a group, as reported by its coordinator."""

    group: GroupDescription
    group_type: str
    details: Details | None
    offsets: Mapping[TopicPartition, int | None]
    backlogs: Mapping[TopicPartition, int | None]

    @property
    def owners(self) -> dict[TopicPartition, str]:
        members: dict[TopicPartition, list[str]] = {}
        for member in self.group.members:
            for topic_partition in member.assignment:
                members.setdefault(topic_partition, []).append(member.member_id)
        return {topic_partition: ",".join(ids) for topic_partition, ids in members.items()}


async def list_groups(survey: Survey, states: Iterable[str] = ()) -> list[GroupListing]:
    """Return the groups of all responding coordinators, sorted by name and filtered by `states`."""
    wanted = list(states)
    listed = await list_from_coordinators(
        survey,
        OFFSETS_TOPIC,
        "groups",
        lambda node, ms: survey.admin.list_groups(states=wanted, node_id=node, timeout_ms=ms),
    )
    # Two brokers may list a group while its coordinator moves.
    return sorted({each.group_id: each for each in listed}.values())


async def group_lags(survey: Survey, names: Iterable[str] | None = None) -> list[GroupLag]:
    """Return the lag of the named groups, or of all groups if `names` is None.

    A named group that does not exist, or any group that cannot be queried, is omitted and recorded
    as a failure in `survey`.
    """
    if names is None:
        return await lags_of_listed(survey, await list_groups(survey))
    found = await survey.each(
        names, "group {}".format, lambda name, ms: _read_group(survey, name, "", ms)
    )
    return await _lags(survey, found.values())


async def lags_of_listed(survey: Survey, listed: Iterable[GroupListing]) -> list[GroupLag]:
    """Return the lag of each group in `listed`, which is the result of an earlier ListGroups
    request.

    Groups without members, which are usually the majority in a large cluster, are queried in
    batches.
    """
    groups = {each.group_id: each for each in listed}
    found = await _read_empty_groups(survey, groups)

    async def read(name: str, timeout_ms: float) -> _GroupSnapshot | None:
        try:
            return await _read_group(survey, name, groups[name].group_type, timeout_ms)
        except BrokerError as error:
            if error.code is ErrorCode.GROUP_ID_NOT_FOUND:
                return None  # The group was deleted after it was listed.
            raise

    others = [name for name in groups if name not in found]
    answers = found | await survey.each(others, "group {}".format, read)
    return await _lags(survey, [snapshot for name in groups if (snapshot := answers.get(name))])


async def _read_empty_groups(
    survey: Survey, groups: Mapping[str, GroupListing]
) -> dict[str, _GroupSnapshot]:
    """Fetch the offsets of the groups that have no members, several groups per request.

    A group whose offsets cannot be fetched is omitted, so that the caller queries that group
    individually and gets the error.
    """
    names = [n for n, g in groups.items() if g.state == _EMPTY and g.group_type in _COMMITTING]

    async def ask(first: int, timeout_ms: float) -> dict[str, dict[TopicPartition, int]]:
        some = names[first : first + _GROUPS_PER_REQUEST]
        return await survey.admin.list_offsets_of_groups(some, timeout_ms=timeout_ms)

    found = {}
    for offsets in (
        await survey.for_optional_data().each(range(0, len(names), _GROUPS_PER_REQUEST), str, ask)
    ).values():
        for name, committed in offsets.items():
            group = GroupDescription(name, _EMPTY, groups[name].protocol_type, "", [])
            found[name] = _GroupSnapshot(group, groups[name].group_type, None, committed, {})
    return found


async def _lags(survey: Survey, groups: Collection[_GroupSnapshot]) -> list[GroupLag]:
    topic_partitions = {
        topic_partition
        for snapshot in groups
        for topic_partition in (*snapshot.offsets, *snapshot.owners)
    }
    ends = await _end_offsets(survey, topic_partitions)
    return [
        GroupLag(snapshot.group, _progress(snapshot, ends), snapshot.group_type, snapshot.details)
        for snapshot in groups
    ]


async def _read_group(
    survey: Survey, name: str, group_type: str, timeout_ms: float
) -> _GroupSnapshot:
    admin = survey.admin
    group, details = await describe_any_group(admin, name, timeout_ms, group_type)
    if group.protocol_type == SHARE:
        queues = await admin.list_share_group_offsets(name, timeout_ms=timeout_ms)
        starts = {topic_partition: each.start_offset for topic_partition, each in queues.items()}
        return _GroupSnapshot(
            group, SHARE, details, starts, {p: each.lag for p, each in queues.items()}
        )
    offsets = await admin.list_group_offsets(name, require_stable=False, timeout_ms=timeout_ms)
    return _GroupSnapshot(group, group_type if details is None else STREAMS, details, offsets, {})


async def _end_offsets(
    survey: Survey, topic_partitions: set[TopicPartition]
) -> dict[TopicPartition, int]:
    """Return the end offsets of the partitions whose topics still exist.

    Groups keep the offsets of deleted topics for a while.
    """
    names = {topic_partition.topic for topic_partition in topic_partitions}
    there = await survey.try_request(
        "offsets", lambda _: describe_topics(survey, names, if_exists=True)
    )
    if not there:
        return {}
    found = await offsets_at(
        survey, sorted(p for p in topic_partitions if p.topic in there), LATEST
    )
    return {topic_partition: each.offset for topic_partition, each in found.items()}


def _progress(
    snapshot: _GroupSnapshot, ends: Mapping[TopicPartition, int]
) -> list[PartitionProgress]:
    owners = snapshot.owners
    rows = []
    for topic_partition in sorted({*snapshot.offsets, *owners}):
        offset, end = snapshot.offsets.get(topic_partition), ends.get(topic_partition)
        lag = None if offset is None or end is None else max(0, end - offset)
        lag = snapshot.backlogs.get(topic_partition, lag)
        rows.append(
            PartitionProgress(topic_partition, offset, end, lag, owners.get(topic_partition))
        )
    return rows
