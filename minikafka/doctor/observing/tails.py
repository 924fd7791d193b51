"""Reads the ends of logs, to tell waiting records from transaction markers and aborted records.

A consumer that commits after each record never commits past the latter, so they look like lag.
"""

from operator import attrgetter
from typing import Final, NamedTuple

from minikafka.doctor.observations import Activity
from minikafka.operations import PartitionProgress, Survey
from minikafka.operations.group_progress import stalled_partitions
from minikafka.operations.topics import partition_name
from minikafka_client import Admin, AuthorizationError, TopicPartition

_TAILS_MAX: Final = 200
_TAIL_READS_BYTES: Final = (1, *[1 << 20] * 8)
"""The first read returns a single batch, which usually shows that a record is waiting."""


class Tail(NamedTuple):
    """What follows a group's position, apart from markers and aborted records.

    `open_offset` is set if that is an open transaction, whose records may still be aborted.
    """

    is_empty: bool
    open_offset: int | None = None


async def discount_aborted_tails(survey: Survey, activity: Activity) -> Activity:
    """Clear the lag in each group's last sample where only markers and aborted records are left.

    If a log cannot be read, the lag stays, and the result has the reason.
    """
    groups, survey = activity.samples.values(), survey.for_optional_data()
    stalled = [each for samples in groups for each in stalled_partitions(samples).values()]
    stopped = [each for *_, last in groups if not last.group.members for each in last.partitions]
    lagging: dict[TopicPartition, list[PartitionProgress]] = {}
    for row in [each for each in stalled + stopped if each.possible_lag > 1][:_TAILS_MAX]:
        lagging.setdefault(row.topic_partition, []).append(row)
    finished: set[PartitionProgress] = set()

    async def examine(topic_partition: TopicPartition, timeout_ms: float) -> None:
        invisible = range(0)
        for row in sorted(lagging[topic_partition], key=attrgetter("position"), reverse=True):
            if not (await read_tail(survey.admin, row, invisible, timeout_ms)).is_empty:
                return  # The same record waits for the groups that are further behind.
            invisible = range(row.position, row.end_offset or 0)
            finished.add(row)

    await survey.each(lagging, partition_name, examine)
    samples = {}
    for name, (*earlier, last) in activity.samples.items():
        rows = [row._replace(lag=0) if row in finished else row for row in last.partitions]
        samples[name] = [*earlier, last._replace(partitions=rows)]
    denied = "it needs the Read permission on the topic"
    unread = {
        gap.subject: denied if isinstance(gap.error, AuthorizationError) else gap.reason
        for gap in survey.gaps
    }
    return activity._replace(samples=samples, unread_logs=unread)


async def read_tail(
    admin: Admin, row: PartitionProgress, invisible: range, timeout_ms: float
) -> Tail:
    """Look for the first visible record after a group's position. `invisible` has none."""
    offset, sizes = row.position, list(_TAIL_READS_BYTES)
    while (offset := invisible.stop if offset in invisible else offset) < (row.end_offset or 0):
        if not sizes:
            return Tail(False)
        batches = await admin.read_batches(
            row.topic_partition, offset, max_bytes=sizes.pop(0), timeout_ms=timeout_ms
        )
        first = next((each for each in batches if each.kind not in ("aborted", "marker")), None)
        if first is not None and first.kind == "undecided":
            return Tail(False, first.header.base_offset)
        if first is not None or not batches:
            return Tail(False)
        offset = batches[-1].header.last_offset + 1
    return Tail(row.end_offset is not None)
