"""Which transactions are open or aborted where a pass of compaction reads, batch by batch.

Data of an aborted transaction goes at once. A marker stays as long as the pass still finds a batch
of its transaction: without it, readers would take aborted data for committed, and a restart would
find a transaction that never ended. From then on it is a tombstone: it gets a delete horizon, and
goes when that has passed (KIP-534).
"""

from collections.abc import Iterable
from heapq import heappop, heappush

from minikafka.protocol.types import Buffer
from minikafka.records.batch import BatchHeader
from minikafka.server.log.markers import read_marker
from minikafka.server.log.transaction_index import AbortedTransaction


class CleanedTransactionMetadata:
    """The transactions that are open at the point that the pass has reached.

    `transaction_index` collects the aborted transactions of which a batch was found: entries for
    the cleaned segment's transaction index. Whoever takes them empties the list.
    """

    def __init__(self) -> None:
        # By first offset: aborted transactions that the pass has not reached yet.
        self._ahead: list[tuple[int, AbortedTransaction]] = []
        # Producer id → (transaction, whether one of its batches was found).
        self._aborted: dict[int, tuple[AbortedTransaction, bool]] = {}
        # Producer ids of other open transactions of which a batch was found.
        self._committed: set[int] = set()
        self.transaction_index: list[AbortedTransaction] = []

    def add_aborted(self, aborted: Iterable[AbortedTransaction]) -> None:
        """Entries of transaction indexes that overlap what comes next; more than once is fine."""
        for entry in aborted:
            heappush(self._ahead, (entry.first_offset, entry))

    def on_batch_read(self, header: BatchHeader) -> bool:
        """Whether the transaction of a data batch was aborted."""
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
        """Whether a control batch is not needed any more."""
        self._advance(header.last_offset)
        if not header.record_count:
            return True  # emptied by an earlier pass
        marker = read_marker(header, batch)
        if marker is None:
            return False
        # Also for an abort that its index has lost: without the marker it would be open for ever.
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
