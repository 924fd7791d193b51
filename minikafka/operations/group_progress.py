"""The rules by which the doctor and the console judge a group from successive snapshots.

They are pure. Each caller decides how long it observes a group, and how it reports the result.
"""

from collections.abc import Iterable, Sequence, Set
from itertools import pairwise
from typing import Final

from minikafka.operations.group_kinds import SHARE
from minikafka.operations.groups import GroupLag, PartitionProgress
from minikafka_client import TopicPartition

REBALANCING: Final = ("PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling")
MARKER: Final = 1
"""The amount of lag that is tolerated. A transaction marker at the end of a log counts as lag, but
consumers never commit an offset past it.
"""
TOO_SLOW: Final = (
    "A member that takes longer than max.poll.interval.ms between two polls is removed from the "
    "group, cannot commit, and receives the same records again. In that case, raise "
    "max.poll.interval.ms or lower max.poll.records."
)


def advice_without_members(*, is_queue: bool) -> str:
    """Return the advice for a group that has no members, which says nothing about its processes."""
    advice = "Start the consumers. If they are already running, they have left the group"
    return f"{advice}." if is_queue else f"{advice}, or use assign() and never join it. {TOO_SLOW}"


def has_progressed(before: PartitionProgress, after: PartitionProgress) -> bool:
    """Return whether a group made progress in a partition between two snapshots.

    A growing number of processed records also counts as progress, because a share group's start
    offset can stay the same while later records are acknowledged.
    """
    done_before, done_after = (
        (each.end_offset or 0) - each.possible_lag - (each.lost or 0) for each in (before, after)
    )
    return before.offset != after.offset or (bool(before.lag) and done_after > done_before)


def stalled_partitions(samples: Sequence[GroupLag]) -> dict[TopicPartition, PartitionProgress]:
    """Return the partitions in which a group is stalled, each with its latest offset and lag.

    `samples` are successive snapshots of the group. A partition is stalled if it was assigned to a
    member, lags by more than one offset, and shows no progress between the snapshots.
    """
    histories: dict[TopicPartition, list[PartitionProgress]] = {}
    owned = set()
    for sample in samples:
        for each in sample.partitions:
            histories.setdefault(each.topic_partition, []).append(each)
            if each.member_id is not None:
                owned.add(each.topic_partition)
    return {
        topic_partition: history[-1]
        for topic_partition, history in histories.items()
        if topic_partition in owned
        and history[-1].possible_lag > MARKER
        and not any(has_progressed(*pair) for pair in pairwise(history))
    }


def has_reached_transaction(offset: int, first_offset: int) -> bool:
    """Return whether a group at `offset` has read all that precedes an open transaction."""
    return 0 <= first_offset - offset <= MARKER


def member_ids(group: GroupLag) -> frozenset[str]:
    return frozenset(each.member_id for each in group.group.members)


def keeps_losing_members(members: Iterable[Set[str]], *, is_stuck: bool = False) -> bool:
    """Return whether members repeatedly leave and rejoin a group, given its successive members.

    A single rejoin may be a normal restart, so it counts only if the group is also stuck.
    """
    returns, has_lost = 0, False
    for before, after in pairwise(members):
        has_lost |= bool(before - after)
        if has_lost and after - before:
            returns, has_lost = returns + 1, False
    return returns > (0 if is_stuck else 1)


def standalone_position(group: GroupLag) -> int | None:
    """Return the sum of a group's offsets if a standalone consumer could commit them, or else None.

    Such a consumer uses `assign`, and so commits without joining the group. The coordinator accepts
    that only while the group has no members.
    """
    if group.group.members or group.group_type == SHARE:
        return None
    return sum(each.offset or 0 for each in group.partitions)


def has_standalone_consumer(positions: Iterable[int | None]) -> bool:
    """Return whether successive results of `standalone_position` show a running consumer.

    The offsets must have advanced twice, because a single advance may be a reset.
    """
    advances = 0
    for before, after in pairwise(positions):
        advances = 0 if before is None or after is None else advances + (after > before)
    return advances > 1
