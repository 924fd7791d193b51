"""Tracks the in-flight records of a share partition as ranges of offsets.

Records that are acquired and acknowledged together stay in a single range, however many there are.

The ranges cover all in-flight offsets, including gaps in the log, which thus need no second data
structure. A change splits the ranges at both of its ends, and merges neighbors that have the same
state. Each busy member holds at least one range, so neither a fetch nor an acknowledgement scans
them all.

Kafka keeps one entry per record once the states in a batch differ, which would run Python code for
every record. tests/property/test_share_partition_model.py checks the ranges against that simpler
design.

A million records of 100 B cost 2.3 CPU-seconds (`bench.coordinators --only queue` on a 2 GHz Xeon).
Markers and gaps among records are delivered, as in Kafka, because archiving them would split the
ranges at every transaction.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from enum import IntEnum
from operator import attrgetter
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable


class RecordState(IntEnum):
    """The delivery state of a record, numbered as in `__share_group_state`.

    The `ACQUIRED` state is never stored in that topic. An `ARCHIVING` record is never delivered
    again, but is not finished until its dead letter has been written (KIP-1191).
    """

    AVAILABLE = 0
    ACQUIRED = 1
    ACKNOWLEDGED = 2
    ARCHIVING = 3
    ARCHIVED = 4


FINISHED: Final = (RecordState.ACKNOWLEDGED, RecordState.ARCHIVED)
_AVAILABLE: Final = RecordState.AVAILABLE


class Delivery(NamedTuple):
    """The delivery state and delivery count of a record in a share group.

    `member_id` and `lock_ends_ms` are meaningful only while a member has acquired the record.
    """

    state: RecordState
    delivery_count: int = 0
    first_acquired: range = range(0)
    """The range of offsets that were acquired together when the record was first delivered.

    After several failed deliveries, each further attempt delivers only a fraction of this many
    records.
    """
    member_id: str = ""
    lock_ends_ms: int = 0


class RecordRange(NamedTuple):
    """An inclusive range of offsets in a share partition whose records have the same delivery
    state, delivery count and owner.
    """

    first_offset: int
    last_offset: int
    delivery: Delivery

    @property
    def size(self) -> int:
        return self.last_offset - self.first_offset + 1


_first_offset = attrgetter("first_offset")


class InFlightRecords:
    """The delivery state of a share partition's records, from `start_offset` up to but excluding
    `end_offset`.

    `ranges` covers these offsets in order and without gaps. No record below `start_offset` will be
    delivered again, and no record from `end_offset` on has been delivered. `available` lists the
    ranges that can be acquired, and `finished_count` counts the acknowledged and archived records.
    """

    __slots__ = ("available", "end_offset", "finished_count", "ranges", "start_offset")

    def __init__(self, start_offset: int) -> None:
        self.start_offset = self.end_offset = start_offset
        self.ranges: list[RecordRange] = []
        self.available: list[RecordRange] = []
        self.finished_count = 0

    def extend(self, last_offset: int, delivery: Delivery) -> None:
        """Add the offsets from `end_offset` to `last_offset` to the share partition's in-flight
        records, with the initial state `delivery`.
        """
        if last_offset >= self.end_offset:
            end = len(self.ranges)
            self._replace(end, end, [RecordRange(self.end_offset, last_offset, delivery)])
            self.end_offset = last_offset + 1

    @property
    def first_available(self) -> int:
        """The lowest offset that is available or has never been delivered."""
        return self.available[0].first_offset if self.available else self.end_offset

    def between(self, first_offset: int, last_offset: int) -> list[RecordRange]:
        """Return the ranges of a share partition's in-flight records that overlap the offsets from
        `first_offset` to `last_offset`.

        All of these offsets must be in flight.
        """
        return self.ranges[slice(*self._indexes(first_offset, last_offset))]

    def change(
        self, first_offset: int, last_offset: int, changed: Callable[[RecordRange], Delivery]
    ) -> None:
        """Change the delivery state of the in-flight records from `first_offset` to `last_offset`.

        The function `changed` receives each range of records with the same state, and returns the
        new state for that range.
        """
        ranges = self.ranges
        begin, end = self._indexes(first_offset, last_offset)
        # Include the neighboring ranges, so that equal ranges merge.
        begin, end = max(0, begin - 1), end + 1
        made: list[RecordRange] = []
        for first, last, delivery in ranges[begin:end]:
            inside = RecordRange(max(first, first_offset), min(last, last_offset), delivery)
            if first < first_offset:
                _append(made, first, min(last, first_offset - 1), delivery)
            if inside.first_offset <= inside.last_offset:
                _append(made, inside.first_offset, inside.last_offset, changed(inside))
            if last > last_offset:
                _append(made, max(first, last_offset + 1), last, delivery)
        self._replace(begin, end, made)

    def advance(self, at_least: int = 0) -> None:
        """Advance the share partition's start offset to at least `at_least`, and then past the
        records that are acknowledged or archived.
        """
        ranges, start, passed = self.ranges, max(self.start_offset, at_least), 0
        for _, last, delivery in ranges:
            if last >= start and delivery.state not in FINISHED:
                break
            start, passed = max(start, last + 1), passed + 1
        if passed:
            self._replace(0, passed, [])
        if ranges and ranges[0].first_offset < start:
            self._replace(0, 1, [ranges[0]._replace(first_offset=start)])
        self.start_offset, self.end_offset = start, max(start, self.end_offset)

    def _replace(self, begin: int, end: int, made: list[RecordRange]) -> None:
        """Replace a slice of `ranges`, and update `available` and `finished_count`."""
        available = self.available
        for each in self.ranges[begin:end]:
            if each.delivery.state is _AVAILABLE:
                del available[bisect_left(available, each.first_offset, key=_first_offset)]
            elif each.delivery.state in FINISHED:
                self.finished_count -= each.size
        for each in made:
            if each.delivery.state is _AVAILABLE:
                insort(available, each, key=_first_offset)
            elif each.delivery.state in FINISHED:
                self.finished_count += each.size
        self.ranges[begin:end] = made

    def _indexes(self, first_offset: int, last_offset: int) -> tuple[int, int]:
        return (
            bisect_right(self.ranges, first_offset, key=_first_offset) - 1,
            bisect_right(self.ranges, last_offset, key=_first_offset),
        )


def _append(ranges: list[RecordRange], first: int, last: int, delivery: Delivery) -> None:
    if ranges and ranges[-1].delivery == delivery:
        first = ranges.pop().first_offset
    ranges.append(RecordRange(first, last, delivery))
