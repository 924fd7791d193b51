"""Finds the offset at which the last N records of a partition begin.

Subtracting N from the end offset is not enough, because transaction markers, aborted records and
records removed by compaction also use up offsets. This module reads increasingly large ranges from
the end of the log until it has seen N records.
"""

import sys
from collections import deque
from collections.abc import Mapping

from minikafka.operations import Survey
from minikafka.operations.reading import RangeReader, UnreadRangesError
from minikafka.operations.topics import partition_name
from minikafka_client import Consumer, TopicPartition


async def last_records_start(
    survey: Survey, tail_reader: Consumer, logs: Mapping[TopicPartition, range], count: int
) -> dict[TopicPartition, int]:
    """Return, for each partition, the offset at which its last `count` records begin.

    If a partition has fewer records, return its log start offset. `tail_reader` must be a consumer
    that is used for nothing else. A partition that cannot be read is omitted from the result, and
    the failure is recorded in `survey`.
    """
    starts = {}
    missing = dict.fromkeys(logs, count)
    unread, width = dict(logs), count
    while unread:
        windows = {topic_partition: log[-width:] for topic_partition, log in unread.items()}
        before, unread = unread, {}
        for topic_partition, offsets in (
            await _read(survey, tail_reader, windows, missing)
        ).items():
            missing[topic_partition] -= len(offsets)
            if not missing[topic_partition]:
                starts[topic_partition] = offsets[0]
            elif rest := before[topic_partition][:-width]:
                unread[topic_partition] = rest
            else:
                starts[topic_partition] = logs[topic_partition].start
        width *= 4
    return starts


async def _read(
    survey: Survey,
    tail_reader: Consumer,
    windows: Mapping[TopicPartition, range],
    at_most: Mapping[TopicPartition, int],
) -> dict[TopicPartition, deque[int]]:
    """Read the offset range that `windows` gives for each partition, and return the offsets of the
    last records in that range. `at_most` limits their number per partition. Partitions that cannot
    be read are omitted.
    """
    found = {each: deque[int](maxlen=min(at_most[each], sys.maxsize)) for each in windows}
    try:
        async for record in RangeReader(survey, tail_reader).records(windows):
            found[TopicPartition(record.topic, record.partition)].append(record.offset)
    except UnreadRangesError as error:
        for topic_partition, reason in error.reasons.items():
            survey.record_gap(partition_name(topic_partition), reason)
            del found[topic_partition]
    return found


async def has_stalled(survey: Survey, consumer: Consumer, topic_partition: TopicPartition) -> bool:
    """Return whether a consumer's fetches from a partition have been failing for so long that the
    command should give up on the partition.

    If so, also record the failure in `survey`, so that the command can report it.
    """
    stall = consumer.stalls().get(topic_partition)
    if (
        stall is None
        or not stall.is_failure
        or not await survey.should_give_up(stall.duration_ms / 1000)
    ):
        return False
    survey.record_gap(partition_name(topic_partition), stall.reason)
    return True
