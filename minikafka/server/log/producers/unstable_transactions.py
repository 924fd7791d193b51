"""Tracks the transactions that consumers with `read_committed` isolation must wait for.

A transaction is unstable while it is open or its marker is not yet below the high watermark. The
first offset of the oldest unstable transaction is the last stable offset (KIP-98).
"""

from bisect import bisect_left
from typing import NamedTuple

from minikafka.server.log.formats.transaction_index import AbortedTransaction

_RECENT_COUNT = 100


class CompletedTransaction(NamedTuple):
    """A transaction that has been committed or aborted. `last_offset` is its marker's offset."""

    producer_id: int
    first_offset: int
    last_offset: int
    aborted: bool


class UnstableTransactions:
    """The transactions of one partition that are open, or whose marker is not yet below the high
    watermark.

    Transactions must be added in the order of their first offsets.
    """

    __slots__ = ("ended", "open")

    def __init__(self) -> None:
        # Maps the first offset of each open transaction to its producer id.
        self.open: dict[int, int] = {}
        # These are (marker offset, first offset) pairs, which stay until the high watermark passes
        # the marker. Both offsets are in ascending order.
        self.ended: list[tuple[int, int]] = []

    @property
    def oldest_open(self) -> int | None:
        """The first offset of the oldest open transaction, or None if none is open."""
        return next(iter(self.open), None)

    def begin(self, first_offset: int, producer_id: int) -> None:
        self.open[first_offset] = producer_id

    def end(self, transaction: CompletedTransaction) -> None:
        """Record that a transaction's commit or abort marker has been appended to the log."""
        self.open.pop(transaction.first_offset, None)
        ended = self.ended
        # A transaction that began later and ended earlier can never be the oldest unstable one.
        while ended and ended[-1][1] > transaction.first_offset:
            ended.pop()
        ended.append((transaction.last_offset, transaction.first_offset))

    def first_offset(self, high_watermark: int) -> int | None:
        """Return the first offset of the oldest transaction that is open or whose marker is not yet
        below `high_watermark`.

        Return None if there is no such transaction.
        """
        self.forget_ended_below(high_watermark)
        oldest = self.oldest_open
        if not self.ended:
            return oldest
        first_ended = self.ended[0][1]
        return first_ended if oldest is None else min(oldest, first_ended)

    def aborted_entry(self, transaction: CompletedTransaction) -> AbortedTransaction:
        """Build the transaction index entry for a transaction that was just aborted.

        The entry's last stable offset is the first offset of the oldest open transaction, or else
        the offset after the marker.
        """
        stable = transaction.last_offset + 1 if (oldest := self.oldest_open) is None else oldest
        return AbortedTransaction(
            transaction.producer_id, transaction.first_offset, transaction.last_offset, stable
        )

    def forget_ended_below(self, offset: int) -> None:
        """Drop the completed transactions whose markers are below `offset`."""
        del self.ended[: bisect_left(self.ended, (offset,))]

    def forget_all_but_recent(self) -> None:
        """Drop all but the newest completed transactions, to bound the memory of a long replay.

        A replay does not know the high watermark. Dropping a transaction is as safe as loading a
        producer snapshot, which has no completed transactions at all.
        """
        del self.ended[:-_RECENT_COUNT]

    def clear(self) -> None:
        self.open.clear()
        self.ended.clear()
