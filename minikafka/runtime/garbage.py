"""Limits the memory that uncollected reference cycles occupy after allocation-heavy work."""

import gc
import sys
from typing import Final

_MIN_GROWTH_BLOCKS: Final = 1_500_000
"""The growth of the heap, about 100 MiB, below which a full collection is not worth its pause."""


class GarbageBound:
    """Runs a full garbage collection when the heap has grown to twice its smallest size since the
    last such collection.

    A node rarely runs full collections otherwise, because their pause grows with the heap. Waiting
    for the heap to double keeps their total cost proportional to the amount of memory allocated,
    however often `collect_if_due` is called.
    """

    def __init__(self) -> None:
        self._smallest_blocks = sys.maxsize

    def collect_if_due(self) -> None:
        blocks = sys.getallocatedblocks()
        self._smallest_blocks = min(self._smallest_blocks, blocks)
        if blocks - self._smallest_blocks > max(self._smallest_blocks, _MIN_GROWTH_BLOCKS):
            gc.collect()
            self._smallest_blocks = sys.getallocatedblocks()
