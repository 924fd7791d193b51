"""Reads the records of an export, which are known in advance, in few round trips."""

from bisect import bisect_left
from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final

from minikafka.console.reading.entries import Entry, records_of
from minikafka.console.reading.fetching import ROUND_MAX_BYTES, BatchFetcher, Read, size_of
from minikafka.runtime.tasks import yield_to_loop
from minikafka_client import StoredBatch, Timeout, TopicPartition

_GAP_MAX: Final = 16
"""The largest distance between two offsets for which the records between them are fetched too."""


@dataclass(eq=False, kw_only=True)
class _Run(Read):
    """Nearby offsets of one partition that have not been fetched yet."""

    offsets: list[int] = field(default_factory=list)
    timeout: Timeout | None = None

    def aim(self, count: int) -> int:
        return self.offsets[0]


class ReadAhead:
    """Returns the records at `places`, which must be sorted and be requested in that order.

    Batches that arrive before their turn are kept undecoded.
    """

    def __init__(self, fetcher: BatchFetcher, places: Iterable[tuple[TopicPartition, int]]) -> None:
        self._fetcher = fetcher
        self._runs: dict[tuple[TopicPartition, int], _Run] = {}
        self._batches: dict[tuple[TopicPartition, int], tuple[StoredBatch, set[int]]] = {}
        """Each waiting batch and its wanted offsets, by the first of those offsets."""
        self._entries: dict[tuple[TopicPartition, int], Entry] = {}
        self._batch_width = 0
        """The most offsets that any batch has covered."""
        run = None
        for partition, offset in places:
            if not run or run.topic_partition != partition or offset > run.offsets[-1] + _GAP_MAX:
                run = _Run(topic_partition=partition)
            run.offsets.append(offset)
            self._runs[partition, offset] = run

    async def entry(self, topic_partition: TopicPartition, offset: int) -> Entry | None:
        """Return the next record, or None if the caller must read it alone to learn what is wrong.

        Raises Timeout if its leader does not respond, and CorruptData if it cannot be decoded.
        """
        place = topic_partition, offset
        if (run := self._runs.get(place)) and not run.timeout:
            await self._fetch()
        if place in self._batches:
            await yield_to_loop()
            batch, offsets = self._batches.pop(place)
            self._entries = {
                (topic_partition, r.offset): Entry(topic_partition, r, batch.header, batch.kind)
                for r in records_of(batch)
                if r.offset in offsets
            }
        elif run and run.timeout:
            raise run.timeout
        return self._entries.pop(place, None)

    async def _fetch(self) -> None:
        runs = [each for each in dict.fromkeys(self._runs.values()) if not each.timeout]
        if size_of([batch for batch, _ in self._batches.values()]) > ROUND_MAX_BYTES:
            del runs[1:]
        # A run that may share a batch with the one before it waits, so that the batch comes once.
        runs[1:] = [
            run
            for before, run in pairwise(runs)
            if run.topic_partition != before.topic_partition
            or run.offsets[0] - before.offsets[-1] >= self._batch_width
        ]
        for run in runs:
            run.wanted_count = run.offsets[-1] - run.offsets[0] + 1
        firsts = {run: run.offsets[0] for run in runs}
        for run, outcome in (await self._fetcher.fetch(runs)).items():
            if isinstance(outcome, Timeout):
                run.timeout = outcome
            else:  # Any other error may concern a batch that the export does not need.
                batches = outcome if isinstance(outcome, list) else []
                self._keep(run.topic_partition, firsts[run], batches)

    def _keep(self, partition: TopicPartition, first: int, batches: list[StoredBatch]) -> None:
        """Keep the needed batches of a fetch at the offset `first`, which is never tried again."""
        own = [offset for each, offset in self._runs if each == partition]
        settled = {first}.intersection(own)
        for batch in batches:
            start, end = batch.header.base_offset, batch.header.next_offset
            self._batch_width = max(self._batch_width, end - start)
            if offsets := own[bisect_left(own, start) : bisect_left(own, end)]:
                # A view would keep the whole response in memory.
                copy = batch._replace(data=memoryview(bytes(batch.data)))
                self._batches[partition, offsets[0]] = copy, set(offsets)
                settled.update(offsets)
        for offset in settled:
            self._runs.pop((partition, offset)).offsets.remove(offset)
