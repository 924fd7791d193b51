"""The records of a share partition that are in flight, kept as ranges of offsets.

What is acquired together and acknowledged together is one range from beginning to end, however many
records it has (ADR 35).
"""

from __future__ import annotations

from bisect import bisect_right
from enum import IntEnum
from operator import attrgetter
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable


class RecordState(IntEnum):
    """By the numbers of `__share_group_state`, which never has an acquired record."""

    AVAILABLE = 0
    ACQUIRED = 1
    ACKNOWLEDGED = 2
    ARCHIVED = 4


FINISHED: Final = (RecordState.ACKNOWLEDGED, RecordState.ARCHIVED)


class Delivery(NamedTuple):
    """How a record has fared; `member_id` and `lock_ends_ms` only while it is acquired."""

    state: RecordState
    delivery_count: int = 0
    first_acquired: range = range(0)
    """The offsets with which it first went out: late attempts take a part of so many."""
    member_id: str = ""
    lock_ends_ms: int = 0


class RecordRange(NamedTuple):
    """Neighbouring records, both ends included, that have fared alike."""

    first_offset: int
    last_offset: int
    delivery: Delivery

    @property
    def size(self) -> int:
        """How many offsets it has."""
        return self.last_offset - self.first_offset + 1


_first_offset = attrgetter("first_offset")


class InFlightRecords:
    """`ranges` cover the offsets from `start_offset` to below `end_offset`, in order, without gaps.

    All below `start_offset` is finished, and nothing from `end_offset` on was ever looked at.
    """

    __slots__ = ("end_offset", "ranges", "start_offset")

    def __init__(self, start_offset: int) -> None:
        self.start_offset = self.end_offset = start_offset
        self.ranges: list[RecordRange] = []

    def extend(self, last_offset: int, delivery: Delivery) -> None:
        """Take the offsets up to this one in, if they are not in flight yet."""
        if last_offset >= self.end_offset:
            self.ranges.append(RecordRange(self.end_offset, last_offset, delivery))
            self.end_offset = last_offset + 1

    def between(self, first_offset: int, last_offset: int) -> list[RecordRange]:
        """The ranges with any of these offsets, which must be in flight."""
        return self.ranges[slice(*self._indexes(first_offset, last_offset))]

    def change(
        self, first_offset: int, last_offset: int, changed: Callable[[RecordRange], Delivery]
    ) -> None:
        """Give these offsets what `changed` makes of each range of them."""
        ranges = self.ranges
        begin, end = self._indexes(first_offset, last_offset)
        begin, end = max(0, begin - 1), end + 1  # with the neighbours, which they may join
        made: list[RecordRange] = []
        for first, last, delivery in ranges[begin:end]:
            inside = RecordRange(max(first, first_offset), min(last, last_offset), delivery)
            if first < first_offset:
                _append(made, first, min(last, first_offset - 1), delivery)
            if inside.first_offset <= inside.last_offset:
                _append(made, inside.first_offset, inside.last_offset, changed(inside))
            if last > last_offset:
                _append(made, max(first, last_offset + 1), last, delivery)
        ranges[begin:end] = made

    def advance(self, at_least: int = 0) -> None:
        """Move the start to `at_least`, and on over all that is finished."""
        ranges, start, passed = self.ranges, max(self.start_offset, at_least), 0
        for _, last, delivery in ranges:
            if last >= start and delivery.state not in FINISHED:
                break
            start, passed = max(start, last + 1), passed + 1
        del ranges[:passed]
        if ranges and ranges[0].first_offset < start:
            ranges[0] = ranges[0]._replace(first_offset=start)
        self.start_offset, self.end_offset = start, max(start, self.end_offset)

    def _indexes(self, first_offset: int, last_offset: int) -> tuple[int, int]:
        return (
            bisect_right(self.ranges, first_offset, key=_first_offset) - 1,
            bisect_right(self.ranges, last_offset, key=_first_offset),
        )


def _append(ranges: list[RecordRange], first: int, last: int, delivery: Delivery) -> None:
    if ranges and ranges[-1].delivery == delivery:
        first = ranges.pop().first_offset
    ranges.append(RecordRange(first, last, delivery))
