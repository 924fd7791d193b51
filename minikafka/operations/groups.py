"""Lists groups and computes their members' assignments and their lag."""

from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

from minikafka.operations.group_kinds import SHARE, STREAMS, Details, describe_any_group
from minikafka.operations.listings import list_from_coordinators
from minikafka.operations.survey import Survey
from minikafka.operations.topics import (
    Topics,
    describe_topics,
    log_ranges,
    offsets_at,
    partition_name,
    partitions_of,
)
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.text.wording import counted, some_of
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

    `lag` counts the offsets that the group can still read: those from the committed offset, or from
    the log start offset if that is higher, to the end offset. `lost` counts the offsets that were
    deleted before the group had committed them. For a share group, `offset` is the start offset of
    its queue, `lag` is the backlog, and `member_id` may list several members.
    """

    topic_partition: TopicPartition
    offset: int | None
    end_offset: int | None
    lag: int | None
    member_id: str | None
    lost: int | None = None
    log_start_offset: int | None = None

    @property
    def position(self) -> int:
        """The first offset in the log that the group has not committed."""
        return max(self.offset or 0, self.log_start_offset or 0)

    @property
    def possible_lag(self) -> int:
        """The lag if it is known, or else the length of the log.

        Without a committed offset, the lag depends on the consumer's `auto.offset.reset`, which
        brokers do not know.
        """
        if self.lag is not None:
            return self.lag
        return (self.end_offset or 0) - (self.log_start_offset or 0)


class GroupLag(NamedTuple):
    """A group and its position in every partition in which it has an offset or that is assigned to
    one of its members, and in the other partitions of those topics unless they are empty.

    `group_type` is empty for a classic or consumer group that was requested by name. `details` is
    set only for share groups and streams groups. `partition_counts` has the size of each topic
    whose offsets were looked up for the group.
    """

    group: GroupDescription
    partitions: list[PartitionProgress]
    group_type: str
    details: Details | None = None
    partition_counts: Mapping[str, int] = {}

    @property
    def total_lag(self) -> int:
        """The total lag of the group over all partitions whose lag is known."""
        return sum(each.lag or 0 for each in self.partitions)

    @property
    def possible_lag(self) -> int:
        """The total lag if the group reads the partitions without a commit from their start."""
        return sum(each.possible_lag for each in self.partitions)

    @property
    def total_lost(self) -> int:
        """The total number of offsets that were deleted before the group had committed them.

        Partitions for which that number is unknown are left out.
        """
        return sum(each.lost or 0 for each in self.partitions)

    @property
    def shown_lag(self) -> int | None:
        """The total lag to display, or None if it is zero while a partition is unavailable or no
        lag is known. If `is_partial` is true, the total is only a lower bound.
        """
        is_unknown = self._lacks_partitions or (
            bool(self.partitions) and all(each.lag is None for each in self.partitions)
        )
        return self.total_lag or (None if is_unknown else 0)

    @property
    def shown_lost(self) -> int | None:
        """The number of lost offsets to display: `total_lost`, or None if that is zero but a
        partition is unavailable and may have lost some.
        """
        return self.total_lost or (None if self._lacks_partitions else 0)

    @property
    def _lacks_partitions(self) -> bool:
        return any(each.end_offset is None for each in self.partitions)

    @property
    def is_partial(self) -> bool:
        """Whether `total_lag` omits a partition that is unavailable or that may have lag."""
        return any(
            p.end_offset is None or (p.lag is None and p.possible_lag) for p in self.partitions
        )

    @property
    def without_commit(self) -> dict[TopicPartition, int]:
        """The length of each log that is not empty and in which the group has no offset."""
        return {
            each.topic_partition: each.possible_lag
            for each in self.partitions
            if each.offset is None and each.lag is None and each.possible_lag
        }

    @property
    def omission(self) -> str | None:
        """A sentence about the records in `without_commit`, or None if there are none."""
        if not (logs := self.without_commit):
            return None
        return (
            f"The lag of {self.group.group_id} omits up to {counted(sum(logs.values()), 'record')} "
            f"in {some_of([*map(partition_name, logs)], 5)}, where the group has no committed "
            "offset."
        )


class GroupSnapshot(NamedTuple):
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
        CONSUMER_OFFSETS_TOPIC,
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
    return await lags_of(survey, found.values())


async def lags_of_listed(survey: Survey, listed: Iterable[GroupListing]) -> list[GroupLag]:
    """Return the lag of each group in `listed`, which is the result of an earlier ListGroups
    request.

    Groups without members, which are usually the majority in a large cluster, are queried in
    batches.
    """
    groups = {each.group_id: each for each in listed}
    found = await _read_empty_groups(survey, groups)

    async def read(name: str, timeout_ms: float) -> GroupSnapshot | None:
        try:
            return await _read_group(survey, name, groups[name].group_type, timeout_ms)
        except BrokerError as error:
            if error.code is ErrorCode.GROUP_ID_NOT_FOUND:
                return None  # The group was deleted after it was listed.
            raise

    others = [name for name in groups if name not in found]
    answers = found | await survey.each(others, "group {}".format, read)
    return await lags_of(survey, [snapshot for name in groups if (snapshot := answers.get(name))])


async def _read_empty_groups(
    survey: Survey, groups: Mapping[str, GroupListing]
) -> dict[str, GroupSnapshot]:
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
            found[name] = GroupSnapshot(group, groups[name].group_type, None, committed, {})
    return found


async def lags_of(
    survey: Survey, groups: Collection[GroupSnapshot], *, only_ends: bool = False
) -> list[GroupLag]:
    """Look up the logs that the groups read, and return each group's lag.

    With `only_ends`, each log counts as starting at offset 0, as it does for Kafka's tools.
    """
    names = {each.topic for group in groups for each in (*group.offsets, *group.owners)}
    # A group keeps its committed offsets for a while after a topic is deleted.
    found = await survey.try_request(
        "offsets", lambda _: describe_topics(survey, names, if_exists=True)
    )
    topics = found or {}
    look_up = _ranges_from_zero if only_ends else log_ranges
    logs = await look_up(survey, sorted(partitions_of(topics))) if topics else {}
    return [_lag(each, topics, logs) for each in groups]


async def _ranges_from_zero(
    survey: Survey, topic_partitions: Iterable[TopicPartition]
) -> dict[TopicPartition, range]:
    ends = await offsets_at(survey, topic_partitions, LATEST)
    return {each: range(end.offset) for each, end in ends.items()}


async def _read_group(
    survey: Survey, name: str, group_type: str, timeout_ms: float
) -> GroupSnapshot:
    admin = survey.admin
    group, details = await describe_any_group(admin, name, timeout_ms, group_type)
    if group.protocol_type == SHARE:
        queues = await admin.list_share_group_offsets(name, timeout_ms=timeout_ms)
        starts = {topic_partition: each.start_offset for topic_partition, each in queues.items()}
        return GroupSnapshot(
            group, SHARE, details, starts, {p: each.lag for p, each in queues.items()}
        )
    offsets = await admin.list_group_offsets(name, require_stable=False, timeout_ms=timeout_ms)
    return GroupSnapshot(group, group_type if details is None else STREAMS, details, offsets, {})


def _lag(snapshot: GroupSnapshot, topics: Topics, logs: Mapping[TopicPartition, range]) -> GroupLag:
    owners = snapshot.owners
    known = {*snapshot.offsets, *owners}
    own = {name: topics[name] for name, _ in known if name in topics}
    others = partitions_of(own)
    rows = []
    for topic_partition in sorted(known.union(p for p in others if p not in logs or logs[p])):
        offset, log = snapshot.offsets.get(topic_partition), logs.get(topic_partition)
        start, end = (None, None) if log is None else (log.start, log.stop)
        lag = lost = None
        if offset is not None and log is not None:
            lag, lost = max(0, log.stop - max(offset, log.start)), max(0, log.start - offset)
        if topic_partition in snapshot.backlogs:
            # Apache Kafka includes deleted records in the backlog of a share group.
            backlog = snapshot.backlogs[topic_partition]
            lag = backlog if backlog is None or lag is None else min(backlog, lag)
        member_id = owners.get(topic_partition)
        rows.append(PartitionProgress(topic_partition, offset, end, lag, member_id, lost, start))
    counts = {name: len(topic.partitions) for name, topic in own.items()}
    return GroupLag(snapshot.group, rows, snapshot.group_type, snapshot.details, counts)
