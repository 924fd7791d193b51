"""The page cache of a simulated machine, which decides whether a read has to wait for the disk."""

import asyncio
from random import Random

from minikafka.runtime.slices import Wait
from minikafka.sim.inode import PAGE, FileNode


class SimPageCache:
    """Tracks the pages that are not cached. Every page is cached until it is evicted.

    Attributes:
        load_s: The mean time to load evicted pages. Each load takes 0.5 to 1.5 times as long.
        eviction_share: The probability that a file is evicted just before the broker asks whether
            it is cached.
        blocking_reads: The number of reads that blocked the process, because nobody had prefetched
            their pages.
    """

    def __init__(self, seed: int | str) -> None:
        self._random = Random(f"page cache/{seed}")
        self._evicted: dict[int, set[int]] = {}
        self.load_s = self.eviction_share = 0.0
        self.blocking_reads = 0

    def evict(self, node: FileNode) -> None:
        """Remove all pages of a file from the cache."""
        self._evicted[node.number] = set(_pages(0, len(node.data)))

    def holds(self, node: FileNode, position: int, size: int) -> bool:
        """Return whether a byte range of a file is cached."""
        if self.eviction_share and self._random.random() < self.eviction_share:
            self.evict(node)
        evicted = self._evicted.get(node.number)
        return not evicted or evicted.isdisjoint(_pages(position, size))

    def read(self, node: FileNode, position: int, size: int) -> float:
        """Record a direct read, and return the seconds for which it blocks the process."""
        if not self._load(node, position, size):
            return 0.0
        self.blocking_reads += 1
        return self.load_s

    def write_delay(self) -> Wait | None:
        """Make a writer wait for the disk, as often and for as long as a reader has to."""
        if self.eviction_share and self._random.random() < self.eviction_share:
            return lambda: self.prefetch(None, 0, 0)
        return None

    def prefetch(self, node: FileNode | None, position: int, size: int) -> asyncio.Future[None]:
        """Load a byte range in the background. `node` is None if the file does not exist."""
        loop = asyncio.get_running_loop()
        done: asyncio.Future[None] = loop.create_future()

        def finish() -> None:
            if node is not None:
                self._load(node, position, size)
            if not done.cancelled():
                done.set_result(None)

        loop.call_later(self.load_s * (0.5 + self._random.random()), finish)
        return done

    def _load(self, node: FileNode, position: int, size: int) -> bool:
        """Add a byte range to the cache, and return whether any of it was missing."""
        evicted = self._evicted.get(node.number)
        if not evicted:
            return False
        count = len(evicted)
        evicted.difference_update(_pages(position, min(size, len(node.data) - position)))
        return len(evicted) < count


def _pages(position: int, size: int) -> range:
    return range(position // PAGE, (position + size - 1) // PAGE + 1)
