"""Explains why a group is behind, from its members, its offsets and their recent history."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from minikafka.console.watching.history import NAMED
from minikafka.console.watching.progress import OVERDUE_S, PATIENCE_S, is_waiting
from minikafka.operations import GroupLag, PartitionProgress
from minikafka.operations.group_kinds import SHARE
from minikafka.operations.group_progress import REBALANCING, TOO_SLOW, advice_without_members
from minikafka.operations.topics import partition_name
from minikafka.text.wording import counted, some_of
from minikafka_client import TopicPartition

_WINDOW_MS: Final = 60_000
_SKEWED_SHARE: Final = 0.8
_SKEWED_LAG_MIN: Final = 100
STANDALONE: Final = (
    "The group has no members, but its offsets keep advancing. A consumer that uses assign() "
    "commits without joining the group. Stop it before a reset, or it overwrites the new offsets."
)

_Points = Sequence[tuple[int, float | None]]


class Cause(NamedTuple):
    """One reason why a consumer group lags. `title` is a short label for the list of groups, and
    `text` is the full explanation for the group's own page.
    """

    title: str
    text: str


class Trend(NamedTuple):
    """The recent progress of a consumer group. Over the last `seconds` seconds, the sum of its
    committed offsets grew by `committed`, and its total lag grew by `lag`.
    """

    seconds: float
    committed: float
    lag: float


def trend_of(commits: _Points, lags: _Points, since_ms: int = 0) -> Trend | None:
    """Return how much a group's committed offsets and lag have changed in about the last minute, or
    None if there are too few samples.

    `commits` and `lags` are time series that must have been sampled at the same times. Samples from
    before `since_ms`, an unknown value or a backward move of the offsets are ignored.
    """
    window: list[tuple[int, float, float]] = []
    for (at_ms, committed), (_, lag) in zip(reversed(commits), reversed(lags), strict=False):
        if committed is None or lag is None or at_ms < since_ms:
            break
        if window and committed > window[-1][1]:
            break
        window.append((at_ms, committed, lag))
        if window[0][0] - at_ms >= _WINDOW_MS:
            break
    if not window or window[0][0] - window[-1][0] < PATIENCE_S * 1000:
        return None
    elapsed_ms, committed, lag = (new - old for new, old in zip(window[0], window[-1], strict=True))
    return Trend(elapsed_ms / 1000, committed, lag)


def lag_causes(
    group: GroupLag,
    trend: Trend | None = None,
    blocked: Collection[TopicPartition] = (),
    waits_s: Mapping[TopicPartition, float] = {},
    patience_s: float = PATIENCE_S,
    *,
    standstills_s: Mapping[TopicPartition, float] = {},
    keeps_losing_members: bool = False,
) -> Iterator[Cause]:
    """Yield the likely reasons for a consumer group's lag, starting with the most important one.

    `blocked` holds the partitions in which the group is waiting for an open transaction to end.
    `standstills_s` says how long it has stood still in each partition that has lag, `waits_s` how
    much of that a healthy consumer would not have, and `patience_s` how long a commit may take.
    """
    behind = [each for each in group.partitions if is_waiting(each)]
    yield from _of_members(group, behind, keeps_losing_members=keeps_losing_members)
    if waiting := [each for each in behind if each.topic_partition in blocked]:
        yield Cause(
            "open transaction",
            f"The group has reached an open transaction in {_names(waiting)}. With "
            "read_committed, it cannot continue there until the transaction ends.",
        )
    own = [each for each in behind if each.member_id and each.topic_partition not in blocked]
    if stuck := [each for each in own if waits_s.get(each.topic_partition, 0) >= patience_s]:
        yield _no_progress(group, stuck, min(waits_s[each.topic_partition] for each in stuck))
    longest_s = max((waits_s.get(p.topic_partition, 0) for p in own if p.lag), default=OVERDUE_S)
    if trend and trend.committed and not waiting and longest_s < OVERDUE_S:
        yield from _speed(group, trend)
    excused = [
        each
        for each in own
        if standstills_s.get(name := each.topic_partition, 0) >= patience_s > waits_s.get(name, 0)
    ]
    if postponed := [each for each in excused if each.lag]:
        yield Cause(
            "busy elsewhere",
            f"The group's offsets in {_names(postponed)} are not moving, while the same consumer "
            "works through a backlog in other partitions. It is stuck only if they do not move "
            "afterwards.",
        )
    if omission := group.omission:
        text = f"{omission} A consumer reads them only if it starts at the earliest offset."
        if any(each.lag is None for each in excused):
            text += " If it does, it may be stuck before its first commit, which is overdue."
        yield Cause("no committed offset", text)
    if own and len(group.partitions) > 1 and group.total_lag >= _SKEWED_LAG_MIN:
        worst = max(own, key=lambda each: each.lag or 0)
        if (share := (worst.lag or 0) / group.possible_lag) >= _SKEWED_SHARE:
            yield Cause(
                "mostly one partition",
                f"{_names([worst])} has {share:.0%} of the lag. It may receive most of the "
                "records, or its member may be stuck on one record.",
            )


def _of_members(
    group: GroupLag, behind: Sequence[PartitionProgress], *, keeps_losing_members: bool
) -> Iterator[Cause]:
    is_queue = group.group_type == SHARE
    if not group.group.members:
        # Only `StandaloneWatch.attributed` gives the partitions of such a group an owner.
        if any(each.member_id for each in group.partitions):
            yield Cause("standalone consumer", STANDALONE)
        elif behind or group.without_commit:
            advice = advice_without_members(is_queue=is_queue)
            yield Cause(
                "no members", f"Records are waiting, but the group has no members. {advice}"
            )
    elif behind and keeps_losing_members:
        text = "Members keep leaving and rejoining the group without making progress."
        yield Cause("rebalancing", text if is_queue else f"{text} {TOO_SLOW}")
    elif behind and group.group.state in REBALANCING:
        yield Cause(
            "rebalancing",
            "The group is rebalancing. A partition is not consumed while it moves to another "
            "member.",
        )
    elif unassigned := [each for each in behind if each.member_id is None]:
        yield Cause(
            "unassigned partitions",
            f"No member consumes {_names(unassigned)}. If the group no longer subscribes to a "
            "topic, delete its offsets for that topic.",
        )


def verdict(
    group: GroupLag, trend: Trend | None, waits_s: Mapping[TopicPartition, float]
) -> tuple[str, str, str]:
    """Return the tone, title and text for a running group for which `lag_causes` finds nothing."""
    behind = [each.topic_partition for each in group.partitions if each.lag]
    if group.is_partial or not group.partitions:
        return "plain", "unknown", "The console cannot tell whether the group keeps up."
    if not behind:
        markers = " Its lag consists of transaction markers and aborted records." if waits_s else ""
        return "good", "keeping up", f"No record is waiting for the group.{markers}"
    if trend and trend.committed and max(waits_s.get(each, 0) for each in behind) < OVERDUE_S:
        return "good", "keeping up", "The group commits about as fast as records are written."
    return "plain", "measuring", "The group's next commits will show whether it keeps up."


def _no_progress(group: GroupLag, stuck: Sequence[PartitionProgress], seconds: float) -> Cause:
    if group.group_type == SHARE:
        other = "The group also stops while its dead-letter topic is unavailable."
    elif all(each.offset is None for each in stuck):
        other = "The group has never committed there, and may also store its offsets elsewhere."
    else:
        other = "It may also commit rarely."
    return Cause(
        "no progress",
        f"The group's offsets in {_names(stuck)} have not moved for "
        f"{counted(round(seconds), 'second')}. A consumer may be stuck on a record or be paused. "
        f"{other}",
    )


def _speed(group: GroupLag, trend: Trend) -> Iterator[Cause]:
    period = counted(round(trend.seconds), "second")
    consumed, produced = (n / trend.seconds for n in (trend.committed, trend.committed + trend.lag))
    rates = (
        f"In the last {period}, the group consumed {consumed:,.1f} offsets per second, and "
        f"{max(0, produced):,.1f} per second were written."
    )
    has_room = group.group_type == SHARE or len(group.group.members) < len(group.partitions)
    advice = (
        "Add consumers, or process records faster."
        if has_room
        else "Process records faster. Adding members would not help, because they would get no "
        "partitions."
    )
    # This much lag can have built up since the last commit.
    usual = max(consumed, produced) * OVERDUE_S
    if trend.lag > usual:
        yield Cause("too slow", f"{rates} {advice}")
    elif min(-trend.lag, group.total_lag) > usual:
        yield Cause("catching up", rates)
    elif group.total_lag > 2 * usual:
        yield Cause("not catching up", f"{rates} {advice}")


def _names(partitions: Sequence[PartitionProgress]) -> str:
    return some_of([partition_name(each.topic_partition) for each in partitions], NAMED)
