"""Knows which records `minikafka consume -e` must print, and reports those that it cannot.

The SDK's option `until` ends the read. It also fails it if a topic is deleted or recreated.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self
from uuid import UUID

from minikafka.cli.commands.consume.offsets import Logs, Range, stops
from minikafka.cli.exits import ToolError
from minikafka.cli.terminal.output import print_message
from minikafka.operations import Survey, describe_topics, offsets_at
from minikafka.operations.topics import log_ranges, partition_name
from minikafka.protocol.types import ZERO_UUID
from minikafka.text.wording import some_of
from minikafka_client import LATEST, Consumer, ErrorCode, OffsetOutOfRange, TopicPartition


async def require_same_topics(survey: Survey, consumer: Consumer, ids: Mapping[str, UUID]) -> None:
    """Raise ToolError if a topic no longer has the id that it had before the offset lookup.

    The consumer notices a new id only after it has loaded the topic's metadata.
    """
    for name in ids:
        await consumer.partitions(name)
    for name, topic in (await describe_topics(survey.for_optional_data(), ids)).items():
        if topic.topic_id != ids[name] and ZERO_UUID not in (topic.topic_id, ids[name]):
            raise ToolError(
                f"{name}: the topic was deleted and recreated before it had been read; run the "
                "command again to read the new topic"
            )


@dataclass
class Export:
    """The available partitions as they were when the command started."""

    logs: Logs
    stops: dict[TopicPartition, int]
    """The first offset of each partition that is not printed."""
    blocked: set[TopicPartition]
    """The partitions that stop at an open transaction."""
    has_lost_records: bool = False

    @classmethod
    async def look_up(
        cls, survey: Survey, selected: list[TopicPartition], wanted: Range, *, read_committed: bool
    ) -> Self:
        """Find where the partitions end. The unavailable ones are recorded in `survey`."""
        # The high watermarks come first, so that a new record is not taken for a transaction.
        ends = await offsets_at(survey, selected, LATEST) if read_committed else {}
        available = ends if read_committed else selected
        logs = await log_ranges(survey, available, read_committed=read_committed)
        found = await stops(survey, logs, wanted)
        blocked = {p for p in found if p in ends and found[p] == logs[p].stop < ends[p].offset}
        return cls({each: logs[each] for each in found}, found, blocked)

    def without_needless_resets(
        self, starts: dict[TopicPartition, int]
    ) -> dict[TopicPartition, int]:
        """Move each start beyond a log's end to that end, if no partition has records to print.

        Such a read is already complete, so the reset policy must not restart it or fail it.
        """
        if any(offset < self.stops[each] for each, offset in starts.items()):
            return starts
        return {each: min(offset, self.logs[each].stop) for each, offset in starts.items()}

    async def check_unfetched(self, survey: Survey, consumer: Consumer) -> None:
        """Raise OffsetOutOfRange for a position beyond the log of a partition that stops at 0.

        The consumer never fetches such a partition, so it cannot report the error itself.
        """
        unfetched = [each for each in consumer.assignment if self.stops.get(each) == 0]
        for each, end in (await offsets_at(survey.for_optional_data(), unfetched, LATEST)).items():
            if each in consumer.assignment and (at := await consumer.position(each)) > end.offset:
                problem = f"offset {at} is beyond the end of the log; start at another offset"
                raise OffsetOutOfRange(ErrorCode.OFFSET_OUT_OF_RANGE, partition_name(each), problem)

    def reposition(
        self, partition: TopicPartition, position: int, log: range, start: str, *, has_group: bool
    ) -> int:
        """Report that `position` is not in a log, and return the offset at which to continue.

        `log` has the current offsets. `start`, "earliest" or "latest", applies to a position that
        was already outside the log when the command started, which is not a failure.
        """
        initial, stop = self.logs[partition], self.stops[partition]
        if position < initial.start:
            resumed = stop if has_group and start == "latest" else initial.start
            problem = f"warning: offsets {position} to {initial.start - 1} were already deleted"
        elif position > initial.stop:
            resumed = stop if start == "latest" else initial.start
            problem = f"warning: offset {position} is out of range"
        elif position < log.start:
            self.has_lost_records, resumed = True, min(log.start, stop)
            problem = f"skipped offsets {position} to {resumed - 1}, which were deleted meanwhile"
        else:
            self.has_lost_records, resumed = True, min(position, log.stop)
            problem = f"the log was truncated below offset {position}, so records may be missing"
        name = partition_name(partition)
        print_message(f"minikafka consume: {name}: {problem}; continuing at {resumed}")
        return resumed

    def mention_other_members(self, own: set[TopicPartition]) -> None:
        if others := sorted(self.stops.keys() - own):
            print_message(
                "minikafka consume: warning: the group's other members read "
                f"{some_of([partition_name(each) for each in others])}, so this output lacks "
                "the records that they receive"
            )

    def mention_transactions(self, finished: set[TopicPartition]) -> None:
        if blocked := sorted(self.blocked & finished):
            where = some_of([f"{partition_name(p)} at offset {self.stops[p]}" for p in blocked])
            print_message(
                f"minikafka consume: warning: an open transaction ended the read of {where}; "
                "the later records become readable when it commits or aborts"
            )
