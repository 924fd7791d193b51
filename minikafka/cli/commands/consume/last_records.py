"""Finds the offset at which the last N records of a partition begin.

Subtracting N from the end offset is not enough, because transaction markers, aborted records and
records removed by compaction also use up offsets. This module reads increasingly large ranges from
the end of the log until it has seen N records.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from typing import Final

from minikafka.operations import Survey
from minikafka.operations.topics import partition_name
from minikafka_client import Consumer, TopicPartition

_LOOK_MS: Final = 20


async def last_records_start(
    survey: Survey, scout: Consumer, logs: Mapping[TopicPartition, range], count: int
) -> dict[TopicPartition, int]:
    """Return the offset of the `count`th record from the end of each log.

    If a log has fewer records, return its start offset. `scout` must be a consumer that is used for
    nothing else. A partition that cannot be read is omitted and recorded in `survey.gaps`.
    """
    starts = {}
    missing = dict.fromkeys(logs, count)
    unread, width = dict(logs), count
    while unread:
        windows = {place: log[-width:] for place, log in unread.items()}
        before, unread = unread, {}
        for place, offsets in (await _read(survey, scout, windows, missing)).items():
            missing[place] -= len(offsets)
            if not missing[place]:
                starts[place] = offsets[0]
            elif rest := before[place][:-width]:
                unread[place] = rest
            else:
                starts[place] = logs[place].start
        width *= 4
    return starts


async def _read(
    survey: Survey,
    scout: Consumer,
    windows: Mapping[TopicPartition, range],
    at_most: Mapping[TopicPartition, int],
) -> dict[TopicPartition, deque[int]]:
    """Read each partition's offset range and return the offsets of its last `at_most` records."""
    found = {place: deque[int](maxlen=at_most[place]) for place in windows}
    reading = {place: window.start for place, window in windows.items() if window}
    scout.assign(reading)
    while reading:
        batch = await scout.next_batch(_LOOK_MS)
        looked_at = list(reading)
        if batch is not None:
            place = TopicPartition(batch.topic, batch.partition)
            found[place].extend(each.offset for each in batch if each.offset in windows[place])
            looked_at = [place]
        for place in looked_at:
            if await is_given_up(survey, scout, place):
                del found[place]
            elif await scout.position(place) < windows[place].stop:
                continue
            del reading[place]
            scout.assign(list(reading))
    return found


async def is_given_up(survey: Survey, consumer: Consumer, place: TopicPartition) -> bool:
    """Return whether fetches from the partition have been failing for too long.

    If so, also record the partition as unavailable in `survey.gaps`.
    """
    stall = consumer.stalls().get(place)
    if (
        stall is None
        or not stall.is_failure
        or not await survey.is_in_vain(stall.duration_ms / 1000)
    ):
        return False
    survey.miss(partition_name(place), stall.reason)
    return True
