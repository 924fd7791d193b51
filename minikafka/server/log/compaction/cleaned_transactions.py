"""Tracks open and aborted transactions while a compaction pass reads through a log.

Compaction removes the data of aborted transactions immediately. It keeps a transaction marker as
long as any batch of that transaction remains. Without the marker, consumers would treat aborted
data as committed, and a restarted broker would consider the transaction open. Once no batch
remains, the marker is treated like a tombstone: it gets a delete horizon and is removed after that
time (KIP-534).
"""

from collections.abc import Iterable
from heapq import heappop, heappush

from minikafka.protocol.types import Buffer
from minikafka.records.batch import BatchHeader
from minikafka.runtime.slices import Steps
from minikafka.server.log.formats.markers import read_marker
from minikafka.server.log.formats.transaction_index import AbortedEntries, AbortedTransaction


class CleanedTransactionMetadata:
    """The transactions that are open at the current position of a compaction pass.

    `transaction_index` collects the aborted transactions for which a batch was found. These are the
    entries for the compacted segment's transaction index. The caller resets it after using it.
    """

    def __init__(self) -> None:
        # This heap holds the aborted transactions that the pass has not reached, by first offset.
        self._ahead: list[tuple[int, AbortedTransaction]] = []
        # Producer id → (transaction, whether one of its batches was found).
        self._aborted: dict[int, tuple[AbortedTransaction, bool]] = {}
        # These producers have an open transaction that is not aborted and has at least one batch.
        self._committed: set[int] = set()
        self.transaction_index = AbortedEntries()

    def add_aborted(self, aborted: Iterable[AbortedTransaction]) -> Steps[None]:
        """Register the aborted transactions that overlap the offsets that compaction will read
        next.

        A transaction may be registered more than once.
        """
        for entry in aborted:
            heappush(self._ahead, (entry.first_offset, entry))
            yield

    def on_batch_read(self, header: BatchHeader) -> bool:
        """Update the transaction state for a data batch that compaction has read, and return
        whether the batch belongs to an aborted transaction.
        """
        if self._ahead:
            self._advance(header.last_offset)
        if not header.is_transactional:
            return False
        found = self._aborted.get(header.producer_id)
        if found is None:
            self._committed.add(header.producer_id)
            return False
        self._aborted[header.producer_id] = (found[0], True)
        return True

    def on_control_batch_read(self, header: BatchHeader, batch: Buffer) -> bool:
        """Update the transaction state for a control batch that compaction has read.

        Return true if the batch is obsolete: either it is empty, or it is the marker of a
        transaction that has no data batches left.
        """
        self._advance(header.last_offset)
        if not header.record_count:
            return True  # An earlier pass has emptied this batch.
        marker = read_marker(header, batch)
        if marker is None:
            return False
        # This also covers an abort that is missing from the index. Without its marker, that
        # transaction would stay open forever.
        if header.producer_id in self._committed:
            self._committed.remove(header.producer_id)
            return False
        if marker.committed:
            return True
        entry, has_data = self._aborted.pop(header.producer_id, (None, False))
        if entry is not None and has_data:
            self.transaction_index.append(entry)
            return False
        return True

    def _advance(self, offset: int) -> None:
        while self._ahead and self._ahead[0][0] <= offset:
            _, entry = heappop(self._ahead)
            self._aborted.setdefault(entry.producer_id, (entry, False))
