"""Finds the batches in a Fetch response that belong to aborted transactions."""

from collections.abc import Iterable

from minikafka.protocol.messages.fetch import AbortedTransaction
from minikafka.records.batch import BatchHeader
from minikafka.records.control import decode_end_transaction
from minikafka.records.limits import MARKER_LIMITS
from minikafka.records.record import decode_batch


class AbortedTransactions:
    """Identifies the record batches in a Fetch response that belong to aborted transactions
    (KIP-98).
    """

    def __init__(self, listed: Iterable[AbortedTransaction]) -> None:
        self._ahead = sorted(
            ((each.first_offset, each.producer_id) for each in listed), reverse=True
        )
        self._open: set[int] = set()

    def covers(self, header: BatchHeader, batch: memoryview) -> bool:
        """Return whether the batch belongs to an aborted transaction.

        Call this method for every batch of the response, in offset order.
        """
        while self._ahead and self._ahead[-1][0] <= header.last_offset:
            self._open.add(self._ahead.pop()[1])
        if not header.is_transactional or header.producer_id not in self._open:
            return False
        if header.is_control and _is_abort_marker(batch):
            self._open.remove(header.producer_id)
        return True


def _is_abort_marker(batch: memoryview) -> bool:
    records = decode_batch(batch, MARKER_LIMITS)
    markers = [decode_end_transaction(each.key, each.value) for each in records]
    return any(marker is not None and not marker.committed for marker in markers)
