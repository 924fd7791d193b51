"""Determines which record is at each offset of a partition, so that the diagrams in the console's
demonstrations can label the records in each log.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

from minikafka.console.arguments import Json, long
from minikafka.console.reading.entries import records_of
from minikafka.console.what_if.clients import TrackedRecord, label_of
from minikafka_client import Admin, ClientError, TopicPartition

_TIMEOUT_MS: Final = 1000
_MAX_LABELS: Final = 16
"""How many offsets of a partition are labelled. Other clients may write to a scene's topic too."""


class LogLabels:
    """The display labels, such as `key:value`, of the records in one partition. Labels are kept
    even after the broker has removed their records.
    """

    def __init__(self, topic_partition: TopicPartition) -> None:
        self._topic_partition = topic_partition
        self._labels: dict[int, str] = {}
        self._removed: set[int] = set()

    async def describe(
        self, admin: Admin, partition: Json, sent: Iterable[TrackedRecord]
    ) -> list[Json]:
        """Return the offset and the display label of each record in the partition leader's log,
        including records that have since been removed.

        `partition` is the partition's state, as returned by `describe_partitions`. If the leader
        does not respond, the labels from the previous call are returned.
        """
        if partition["highWatermark"] is not None:
            start, high = int(partition["logStart"] or 0), int(partition["highWatermark"])
            with suppress(ClientError):
                stored = await self._read(admin, start, min(high, _MAX_LABELS))
                earlier = {offset: text for offset, text in self._labels.items() if offset < high}
                self._removed = earlier.keys() - stored.keys()
                own = [each for each in sent if each.old_leader is None]
                self._labels = earlier | stored | uncommitted(own, stored, high)
        return self._as_json(self._labels)

    def describe_old_leader(
        self, broker: int, high_watermark: int, sent: Iterable[TrackedRecord]
    ) -> list[Json]:
        """Return the records of a leader that has been replaced, given its own high watermark.

        Its committed records are also in the new leader's log. The others are those that a producer
        has `sent` to it.
        """
        shared = {offset: text for offset, text in self._labels.items() if offset < high_watermark}
        own = [each for each in sent if each.old_leader == broker]
        return self._as_json(shared | uncommitted(own, shared, high_watermark))

    def _as_json(self, labels: Mapping[int, str]) -> list[Json]:
        return [
            {"offset": long(offset), "label": label, "isRemoved": offset in self._removed}
            for offset, label in sorted(labels.items())
        ]

    async def _read(self, admin: Admin, offset: int, end: int) -> dict[int, str]:
        labels: dict[int, str] = {}
        while offset < end and (
            batches := await admin.read_batches(
                self._topic_partition, offset, timeout_ms=_TIMEOUT_MS
            )
        ):
            for batch in batches:
                labels |= {
                    each.offset: label_of(each.key, each.value)
                    for each in records_of(batch)
                    if each.offset < end
                }
            offset = batches[-1].header.last_offset + 1
        return labels


def uncommitted(
    sent: Iterable[TrackedRecord], committed: Mapping[int, str], high_watermark: int
) -> dict[int, str]:
    """Return the names that a diagram shows for the records above the high watermark, by offset.

    Clients cannot fetch records beyond the high watermark, so the offsets are inferred from what
    the producer has `sent`. An acknowledged record has a known offset. Records that still await an
    acknowledgement are assumed to follow, in the order in which they were sent.
    """
    pending = [each for each in sent if each.name not in committed.values()]
    labels = {
        each.offset: each.name
        for each in pending
        if each.state == "acknowledged"
        and each.offset is not None
        and each.offset >= high_watermark
    }
    waiting = [each.name for each in pending if each.state == "waiting"]
    return labels | dict(enumerate(waiting, max(labels, default=high_watermark - 1) + 1))
