"""Reads one page of records from several partitions, forwards or backwards, merged by timestamp.

A log can only be fetched forwards, and its offsets may have gaps. Each partition is therefore read
between two known offsets, never by record count or until a timeout.
"""

from __future__ import annotations

import asyncio
from collections import deque
from dataclasses import dataclass, field
from typing import Final

from minikafka.console.reading.entries import Entry, entries_of
from minikafka.operations import Survey
from minikafka.operations.topics import partition_name
from minikafka.runtime.tasks import yield_to_loop
from minikafka_client import ClientError, CorruptData, StoredBatch, TopicPartition

PAGE_RECORDS: Final = 50
_KEPT_RECORDS: Final = 400
"""The maximum number of records that are buffered for merging, across all partitions."""
_FETCH_BYTES: Final = 256 << 10
_PAGE_BYTES: Final = 32 << 20
_LONGEST_S: Final = 3.0


@dataclass
class OffsetRange:
    """The offsets of a partition, from `start` up to `end`, whose records the scan has not returned
    yet.
    """

    topic_partition: TopicPartition
    start: int
    end: int

    @property
    def length(self) -> int:
        """The number of offsets in the range."""
        return self.end - self.start

    def advance(self, offset: int | None, *, is_forward: bool) -> None:
        """Shrink the range to start at `offset`, or to end at `offset` when reading backwards."""
        if offset is not None:
            offset = min(max(offset, self.start), self.end)
            self.start, self.end = (offset, self.end) if is_forward else (self.start, offset)


@dataclass
class _Reader:
    """The read state of one partition during a scan.

    `found` holds records that are waiting to be merged, and `unread` is the range not yet fetched.
    `width` is the number of offsets that the next backward fetch covers.
    """

    offset_range: OffsetRange
    unread: OffsetRange
    width: int
    found: deque[Entry] = field(default_factory=deque)


class Scan:
    """Reads one page of records from the given offset ranges.

    The scan removes from each range the offsets of the records that it has returned or that did not
    match the search. If a partition cannot be fetched, the failure is recorded in `survey.gaps`,
    and the partition's unread offsets stay in its range.
    """

    def __init__(
        self, survey: Survey, ranges: list[OffsetRange], search: str, is_forward: bool
    ) -> None:
        self._survey = survey
        self._search = search.encode().lower()
        self._is_forward = is_forward
        filled = [each for each in ranges if each.length]
        self._share = min(PAGE_RECORDS, _KEPT_RECORDS // max(1, len(filled)))
        self._readers = [
            _Reader(s, OffsetRange(s.topic_partition, s.start, s.end), self._share) for s in filled
        ]
        self._read_bytes = 0
        self._now_s = asyncio.get_running_loop().time
        self._until_s = 0.0

    async def run(self) -> list[Entry]:
        """Return one page of records, with long keys and values truncated. The page has fewer
        records than usual if the scan reaches its byte limit or its time limit.
        """
        page: list[Entry] = []
        self._until_s = self._now_s() + _LONGEST_S
        while len(page) < PAGE_RECORDS:
            due = [each for each in self._readers if not each.found and each.unread.length]
            is_spent = self._is_spent()
            if due and is_spent and page and not self._search:
                break  # An unread record might come next in timestamp order.
            if due and not (self._search and is_spent):
                for reader in due:
                    await self._fill(reader)
                    if self._search and self._is_spent():
                        break
            elif ready := [each for each in self._readers if each.found]:
                choose = min if self._is_forward else max
                page.append(
                    choose(ready, key=lambda r: r.found[0].record.timestamp).found.popleft()
                )
            else:
                break
        for reader in self._readers:
            self._move(reader.offset_range, reader)
        return page

    def _is_spent(self) -> bool:
        return self._read_bytes > _PAGE_BYTES or self._now_s() > self._until_s

    def _move(self, offset_range: OffsetRange, reader: _Reader) -> None:
        if reader.found:
            reached = reader.found[0].record.offset + (0 if self._is_forward else 1)
        else:
            reached = reader.unread.start if self._is_forward else reader.unread.end
        offset_range.advance(reached, is_forward=self._is_forward)

    async def _fill(self, reader: _Reader) -> None:
        """Fetch from a partition once, and buffer the records that match the search."""
        unread = reader.unread
        first = unread.start if self._is_forward else max(unread.start, unread.end - reader.width)
        try:
            batches = await self._survey.admin.read_batches(
                unread.topic_partition, first, max_bytes=_FETCH_BYTES
            )
        except ClientError as error:
            self._survey.record_gap(partition_name(unread.topic_partition), error)
            self._move(reader.offset_range, reader)
            self._readers.remove(reader)
            return
        self._read_bytes += sum(len(each.data) for each in batches)
        reached = batches[-1].header.next_offset if batches else unread.end
        inside = [each for each in batches if each.header.base_offset < unread.end]
        if self._is_forward:
            await self._take(reader, inside, beyond=reached)
        elif reached < unread.end:
            # The window was too wide, so the fetch did not reach the records at its end.
            reader.width = max(1, (unread.end - reached) // 2)
        else:
            if 2 * sum(len(each.data) for each in inside) < _FETCH_BYTES:
                reader.width *= 2
            beyond = min(first, batches[0].header.base_offset) if batches else first
            await self._take(reader, inside[::-1], beyond)

    async def _take(self, reader: _Reader, batches: list[StoredBatch], beyond: int) -> None:
        """Buffer the records in the fetched batches that match the search, until the partition's
        buffer is full.

        If all batches are processed before the buffer is full, the next fetch continues at offset
        `beyond`.
        """
        unread, is_forward = reader.unread, self._is_forward
        for batch in batches:
            if self._fills_share(reader, batch):
                return
            if (header := batch.header).codec:
                # One fetch can return a hundred batches that each decompress to the maximum size.
                await yield_to_loop()
                if self._search and self._now_s() > self._until_s:
                    beyond = header.next_offset if is_forward else header.base_offset
                    break
        unread.advance(beyond, is_forward=is_forward)

    def _fills_share(self, reader: _Reader, batch: StoredBatch) -> bool:
        """Buffer the matching records of a batch and return whether the partition's buffer is full.

        If the buffer is full, the next fetch continues after the last buffered record.
        """
        unread, is_forward = reader.unread, self._is_forward
        try:
            for entry in entries_of(unread.topic_partition, batch, is_forward=is_forward):
                offset = entry.record.offset
                if unread.start <= offset < unread.end and self._matches(entry):
                    reader.found.append(entry.shortened())
                    if len(reader.found) >= self._share:
                        unread.advance(offset + is_forward, is_forward=is_forward)
                        return True
        except CorruptData as error:
            # Store only the text, because the exception's traceback references the decompressed
            # batch.
            self._survey.record_gap(partition_name(unread.topic_partition), str(error))
        return False

    def _matches(self, entry: Entry) -> bool:
        return not self._search or entry.contains(self._search)
