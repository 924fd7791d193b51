"""Decides which entries of a crashed node's journal are replayed. This module changes nothing.

`index_journal` finds the entries that are still valid, and `missing_batches` decides whether one
of them continues a log. See docs/design/log.md#replaying-the-journal.
"""

from array import array
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from minikafka.records.batch import walk
from minikafka.runtime.slices import Steps
from minikafka.server.log.formats.journal import (
    Entry,
    LogId,
    Read,
    intact_rounds,
    locate_entries,
    read_entry,
    read_header,
)


class LogEntries:
    """The valid entries of one log in one journal, in the order of their offsets.

    A journal can have half a million entries, so each takes only 13 bytes of memory until it is
    read. `start_offset` is where the first one begins.
    """

    __slots__ = ("_end_offsets", "_file_numbers", "_files", "_positions", "start_offset")

    def __init__(self, files: Sequence[Read]) -> None:
        self._files = files
        self._end_offsets = array("q")
        self._file_numbers = array("B")
        self._positions = array("I")
        self.start_offset = 0

    def __len__(self) -> int:
        return len(self._end_offsets)

    def add(self, start_offset: int, end_offset: int, file_number: int, position: int) -> None:
        """Add the log's next entry, which voids those that end beyond its start.

        The log was truncated or replaced after those, or their round has failed.
        """
        kept = bisect_right(self._end_offsets, start_offset)
        del self._end_offsets[kept:], self._file_numbers[kept:], self._positions[kept:]
        if not kept:
            self.start_offset = start_offset
        if end_offset > start_offset:
            self._end_offsets.append(end_offset)
            self._file_numbers.append(file_number)
            self._positions.append(position)

    def beyond(self, offset: int) -> Iterator[Entry]:
        """Read the entries that end beyond `offset`, one at a time."""
        for index in range(bisect_right(self._end_offsets, offset), len(self)):
            yield read_entry(self._files[self._file_numbers[index]], self._positions[index])


class JournalIndex(NamedTuple):
    """The logs that have valid entries. `oldest_first` has the numbers of the readable files."""

    logs: dict[LogId, LogEntries]
    oldest_first: list[int]
    is_damaged: bool


def index_journal(files: Sequence[Read]) -> Steps[JournalIndex]:
    """Read a journal's files, one round in each step, and return where its valid entries are.

    A round starts only after the previous one is durable, so a crash can tear only the last one.
    Any other fault is damage, and the intact rounds count regardless.
    """
    headers = {number: header for number, read in enumerate(files) if (header := read_header(read))}
    oldest_first = sorted(headers, key=headers.__getitem__)
    is_damaged = len(headers) < len(files)
    logs: dict[LogId, LogEntries] = {}
    previous: int | None = None
    for number in oldest_first:
        for found in intact_rounds(files[number], headers[number].salt):
            is_round_missing = previous is not None and found.number > previous + 1
            is_damaged |= found.follows_invalid_block or is_round_missing
            previous = found.number
            for log_id, start_offset, end_offset, position in locate_entries(found):
                if log_id not in logs:
                    logs[log_id] = LogEntries(files)
                logs[log_id].add(start_offset, end_offset, number, position)
            yield
    valid = {log_id: entries for log_id, entries in logs.items() if entries}
    return JournalIndex(valid, oldest_first, is_damaged)


def missing_batches(entry: Entry, log_end_offset: int, latest_epoch: int) -> bytes | None:
    """Return the batches of an entry that a log lacks, or None if they do not continue it.

    They would then leave a hole, or belong to another history than the log's last batch, whose
    leader epoch is `latest_epoch`. An epoch of -1 is unknown, and matches any other.
    """
    offset, epoch, size = entry.start_offset, entry.previous_epoch, 0
    for position, header in walk(entry.batches):
        if header.next_offset > log_end_offset:
            break
        offset, epoch = header.next_offset, header.partition_leader_epoch
        size = position + header.size_bytes
    is_same_history = epoch == latest_epoch or min(epoch, latest_epoch) < 0
    return entry.batches[size:] if offset <= log_end_offset and is_same_history else None
