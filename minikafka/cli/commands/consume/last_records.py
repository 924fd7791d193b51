"""Where the last N records of a partition begin.

Not N before the end: offsets also go to transaction markers, to aborted records and to those that
compaction has removed. So the end of the log is read, and ever more of it until N are seen.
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
    """The offset of the `count`th record from the end of each log, or its first offset.

    `scout` is a consumer for this alone. A partition that it cannot read is a gap.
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
    """The offsets of the last records in each window."""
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
    """Whether fetches of the partition have failed for too long; then it is a gap."""
    stall = consumer.stalls().get(place)
    if (
        stall is None
        or not stall.is_failure
        or not await survey.is_in_vain(stall.duration_ms / 1000)
    ):
        return False
    survey.miss(partition_name(place), stall.reason)
    return True
