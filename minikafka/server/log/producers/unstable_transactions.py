"""Which transactions keep read-committed consumers back: open ones, and those that may become so.

The first offset of the oldest one is the last stable offset (KIP-98).
"""

from typing import NamedTuple

from minikafka.server.log.transaction_index import AbortedTransaction


class CompletedTransaction(NamedTuple):
    """A transaction that a marker has ended; `last_offset` is the marker's."""

    producer_id: int
    first_offset: int
    last_offset: int
    aborted: bool


class UnstableTransactions:
    """The transactions of one partition. They begin in the order of their first offsets."""

    __slots__ = ("ended", "open")

    def __init__(self) -> None:
        # First offset → producer id.
        self.open: dict[int, int] = {}
        # First offset → offset of the marker, until the high watermark has passed that.
        self.ended: dict[int, int] = {}

    def begin(self, first_offset: int, producer_id: int) -> None:
        """A producer has written its first record."""
        self.open[first_offset] = producer_id

    def end(self, transaction: CompletedTransaction) -> None:
        """Its marker is in the log."""
        self.open.pop(transaction.first_offset, None)
        self.ended[transaction.first_offset] = transaction.last_offset

    def first_offset(self, high_watermark: int) -> int | None:
        """Where the oldest one begins; None if all have ended below the high watermark."""
        if self.ended:
            self.ended = {
                first: last for first, last in self.ended.items() if last >= high_watermark
            }
        firsts = [next(iter(self.open))] if self.open else []
        return min(firsts + list(self.ended), default=None)

    def aborted_entry(self, transaction: CompletedTransaction) -> AbortedTransaction:
        """The transaction index entry of an aborted transaction that has just ended.

        Its last stable offset is the next open transaction's first, or the one after the marker.
        """
        stable = next(iter(self.open)) if self.open else transaction.last_offset + 1
        return AbortedTransaction(
            transaction.producer_id, transaction.first_offset, transaction.last_offset, stable
        )

    def forget_ended_below(self, log_start_offset: int) -> None:
        """The log start offset moved: what ended below it bounds nobody."""
        self.ended = {first: last for first, last in self.ended.items() if last >= log_start_offset}

    def clear(self) -> None:
        """Forget everything."""
        self.open.clear()
        self.ended.clear()
