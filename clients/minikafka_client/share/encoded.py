"""Keeps acquired records in encoded form if a share consumer has no room for them (ADR 70).

Releasing such records would use up their delivery attempts.
"""

import asyncio

from minikafka_client.fetched import ConsumerRecord, FetchedBatch
from minikafka_client.share.record import ShareRecord


class EncodedBatch:
    """A readable batch that is decoded again when the application reaches it."""

    def __init__(self, batch: FetchedBatch) -> None:
        self.records: dict[int, ConsumerRecord] = {}
        self._batch = batch
        self._decoding: asyncio.Future[None] | None = None

    async def decode(self) -> None:
        """Fill `records`. The work continues if the caller is cancelled."""
        if self._decoding is None:
            self._decoding = asyncio.get_running_loop().run_in_executor(None, self._decode)
        await asyncio.shield(self._decoding)

    def _decode(self) -> None:
        self.records = {record.offset: record for record in self._batch}


class EncodedRecord(ShareRecord[bytes, bytes]):
    """A placeholder for an acquired record whose contents are still in `batch`."""

    batch: EncodedBatch

    def restored(self) -> ShareRecord:
        """Return the complete record. Its batch must have been decoded."""
        record: ShareRecord = ShareRecord(*self.batch.records[self.offset])
        record.delivery_count, record._delivery = self.delivery_count, self._delivery
        return record
