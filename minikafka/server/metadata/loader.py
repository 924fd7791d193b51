"""Replays batches of the metadata log into an image, and handles metadata transactions (KIP-868).

Records between BeginTransaction and EndTransaction are replayed together when the latter comes, and
not at all when it is AbortTransaction. Kafka writes its bootstrap records in a transaction, and
changes that are too large for one batch.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.metadata import record_types as types
from minikafka.server.metadata.features import KRAFT_VERSION
from minikafka.server.metadata.replay import replay_record

if TYPE_CHECKING:
    from collections.abc import Iterable

    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.metadata.record_types import MetadataRecord


class MetadataLoader:
    """Owns the changes of `image`. `transaction_offset` is that of the open transaction's first
    record, -1 without one.
    """

    def __init__(self, image: MetadataImage) -> None:
        self.image = image
        self.transaction_offset = -1
        self._transaction: list[MetadataRecord] = []

    def copy(self) -> MetadataLoader:
        """An independent loader with the same image and open transaction."""
        made = MetadataLoader(self.image.copy())
        made.transaction_offset = self.transaction_offset
        made._transaction = self._transaction.copy()
        return made

    def replay_batch(
        self,
        records: Iterable[MetadataRecord],
        *,
        last_offset: int,
        epoch: int,
        wall_ms: int,
        delta: MetadataDelta | None = None,
    ) -> None:
        """Replay one batch; `last_offset` and `wall_ms` are those of its last record.

        `delta`, if given, tracks the changes. The image's offset moves in a transaction, too.
        """
        assert last_offset > self.image.offset, "every record is replayed once, in order"
        offset = self.image.offset
        for record in records:
            offset += 1
            kind = record.api_key
            if kind == types.BEGIN_TRANSACTION:
                assert self.transaction_offset < 0, "metadata transactions do not nest"
                self.transaction_offset = offset
            elif kind == types.END_TRANSACTION:
                records_of_transaction, self._transaction = self._transaction, []
                self.transaction_offset = -1
                for earlier in records_of_transaction:
                    self._replay(earlier, delta)
            elif kind == types.ABORT_TRANSACTION:
                self._transaction.clear()
                self.transaction_offset = -1
            elif self.transaction_offset >= 0:
                self._transaction.append(record)
            else:
                self._replay(record, delta)
        image = self.image
        image.offset = last_offset
        image.epoch = epoch
        image.wall_ms = wall_ms

    def skip_control_batch(
        self, *, last_offset: int, epoch: int, wall_ms: int, kraft_version: int | None = None
    ) -> None:
        """Advance behind control records, one of which may have changed `kraft_version`."""
        image = self.image
        if kraft_version:
            image.features[KRAFT_VERSION] = kraft_version
        image.offset = last_offset
        image.epoch = epoch
        image.wall_ms = wall_ms

    def _replay(self, record: MetadataRecord, delta: MetadataDelta | None) -> None:
        if delta is not None:
            delta.track(self.image, record)
        replay_record(self.image, record)
