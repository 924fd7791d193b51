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
    """A range of offsets in one partition that the console has yet to read, from `start`
    (inclusive) to `end` (exclusive).
    """

    topic_partition: TopicPartition
    start: int
    end: int

    @property
    def length(self) -> int:
        return self.end - self.start

    def advance(self, offset: int | None, *, is_forward: bool) -> None:
        """Shrink the offset range so that it starts at `offset`, or ends at `offset` when reading
        backwards. Do nothing if `offset` is None.
        """
        if offset is not None:
            offset = min(max(offset, self.start), self.end)
            self.start, self.end = (offset, self.end) if is_forward else (self.start, offset)


@dataclass
class _Reader:
    """The progress of reading one partition while the console collects a page of records.

    `found` holds records that are waiting to be merged with those of other partitions, and `unread`
    is the offset range not yet fetched. `width` is the number of offsets that the next backward
    fetch covers.
    """

    offset_range: OffsetRange
    unread: OffsetRange
    width: int
    found: deque[Entry] = field(default_factory=deque)


class Scan:
    """Reads one page of records from offset ranges in several partitions, keeping only records that
    contain the text `search`.

    Each range shrinks to exclude the records that were returned or did not match. If a partition
    cannot be fetched, the failure is recorded in `survey.gaps`, and the partition's unread offsets
    stay in its range.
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
        """Fetch and return one page of records, with long keys and values truncated. The page may
        be incomplete if fetching exceeds the byte limit or the time limit for one page.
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
        """Send one fetch request for a partition, and buffer the records that contain the user's
        search text. If the fetch fails, record the failure and stop reading the partition.
        """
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
        """Add the fetched records that contain the user's search text to a partition's buffer,
        until the buffer is full or the search runs out of time.

        If all batches are processed, the next fetch continues at offset `beyond`.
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
        """Add the records of a batch that contain the user's search text to a partition's buffer,
        and return whether the buffer is full.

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
