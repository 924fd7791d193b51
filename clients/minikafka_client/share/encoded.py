"""Keeps acquired records in encoded form if a share consumer has no room for them.

Releasing such records would use up their delivery attempts.

See docs/design/sdk.md#memory-limits.
"""

import asyncio

from minikafka.runtime.tasks import Scope
from minikafka_client.cluster.lifetime import shared_result
from minikafka_client.fetched import ConsumerRecord, FetchedBatch, decode_in_thread
from minikafka_client.share.record import ShareRecord


class EncodedBatch:
    """A readable batch that is decoded again when the application reaches it."""

    def __init__(self, batch: FetchedBatch) -> None:
        self.records: dict[int, ConsumerRecord] = {}
        self._batch = batch
        self._decoding: asyncio.Task[None] | None = None

    async def decode(self, scope: Scope) -> None:
        """Fill `records`. The work continues in `scope` if the caller is cancelled."""
        if self._decoding is None or self._decoding.cancelled():
            self._decoding = scope.spawn(self._decode(), "decoder")
        await shared_result(self._decoding)

    async def _decode(self) -> None:
        decoded = await decode_in_thread(self._batch)
        self.records = {record.offset: record for record in decoded.records}


class EncodedRecord(ShareRecord[bytes, bytes]):
    """A placeholder for an acquired record whose contents are still in `batch`."""

    batch: EncodedBatch
    restored_hash: int

    def _fingerprint(self) -> int:
        return self.restored_hash

    def restored(self) -> ShareRecord:
        """Return the complete record. Its batch must have been decoded."""
        record: ShareRecord = ShareRecord(*self.batch.records[self.offset])
        record.delivery_count, record._delivery = self.delivery_count, self._delivery
        return record
