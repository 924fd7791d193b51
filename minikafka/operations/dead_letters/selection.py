"""The criteria by which an operator chooses dead letters."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from minikafka.operations.dead_letters.formats import DeadLetter


class OffsetRange(NamedTuple):
    """The offsets from `first` to `last`, inclusive, in a partition of the dead-letter topic."""

    partition: int
    first: int
    last: int


@dataclass(frozen=True, kw_only=True)
class Selection:
    """The criteria for selecting dead letters. A dead letter must meet all criteria that are set.

    By default, every record is selected. `cause` is a text to search for in the error's class and
    message, ignoring case. `since_ms` (inclusive) and `until_ms` (exclusive) limit the time at
    which the dead letter was written.

    `required` holds the (partition, offset) pairs within `ranges` that the user has named
    individually. It is an error if such a record is missing or cannot be resent.
    """

    ranges: Sequence[OffsetRange] = ()
    required: frozenset[tuple[int, int]] = frozenset()
    origin_topic: str | None = None
    group: str | None = None
    cause: str | None = None
    since_ms: int | None = None
    until_ms: int | None = None

    def offsets(self, partition: int, log: range) -> list[range]:
        """Return the selected offset ranges of a partition, sorted and without overlaps.

        `log` is the range of offsets that exist in the partition. The result lies within it.
        """
        if not self.ranges:
            return [log] if log else []
        parts: list[range] = []
        for each in sorted(each for each in self.ranges if each.partition == partition):
            start = max(each.first, parts[-1].stop if parts else log.start)
            if part := range(start, min(each.last + 1, log.stop)):
                if parts and parts[-1].stop == start:
                    part = range(parts.pop().start, part.stop)
                parts.append(part)
        return parts

    def matches(self, letter: DeadLetter) -> bool:
        """Return whether a dead letter meets the criteria other than `ranges`."""
        origin, time_ms = letter.origin, letter.record.timestamp_ms
        return (
            self.origin_topic in (None, origin and origin.topic)
            and self.group in (None, letter.group)
            and (self.cause is None or self.cause.casefold() in (letter.cause or "").casefold())
            and (self.since_ms is None or time_ms >= self.since_ms)
            and (self.until_ms is None or time_ms < self.until_ms)
        )
