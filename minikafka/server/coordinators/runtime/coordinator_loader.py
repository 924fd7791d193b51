"""Loads a coordinator's state from its log in small steps, so that the broker can serve requests
meanwhile.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Any

from minikafka.protocol.errors import ErrorCode, KafkaError, UnsupportedVersion
from minikafka.records.batch import CONTROL_BIT, walk
from minikafka.records.limits import STORED_LIMITS
from minikafka.records.record import decode_batch
from minikafka.server.coordinators.decision import CoordinatorRecord
from minikafka.server.coordinators.runtime.latest_records import LatestRecords, PendingRecord

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.records.batch import BatchHeader
    from minikafka.records.record import Record
    from minikafka.runtime.slices import Steps
    from minikafka.server.coordinators.runtime.interfaces import CoordinatorShard
    from minikafka.server.coordinators.runtime.latest_records import Entry

logger = logging.getLogger("minikafka.coordinators")

_PIECE_BYTES = 64 << 10
_REPLAYED_PIECE_BYTES = 16 << 10
_SORTED_PIECE_RECORDS = 1000
_PIECE_RECORDS = 100
"""The maximum number of records to replay in one loading step. Together with the byte limits, it
keeps a step within a few milliseconds.
"""
_LARGE_RECORD_BYTES = 1 << 10
"""The size from which a record, such as a member with many topics, is followed by a pause."""


class CoordinatorLoader:
    """Rebuilds a coordinator's state by replaying its log, up to the offset where the log ended
    when loading began.

    For a compacted topic, only the latest record of each key is replayed. Otherwise every record is
    replayed as it is read.
    """

    __slots__ = (
        "_end_offset",
        "_is_compacted",
        "_latest",
        "_offset",
        "_shard",
        "log",
    )

    def __init__(self, log: Any, shard: CoordinatorShard, is_compacted: bool = True) -> None:
        self.log = log
        self._is_compacted = is_compacted
        self._shard = shard
        self._offset = log.log_start_offset
        self._end_offset = log.log_end_offset
        self._latest = LatestRecords()

    def load_piece(self) -> Steps[bool]:
        """Read or replay the next part of the coordinator's log, and return whether loading is
        complete.

        Raises OSError or KafkaError if the log cannot be read, and CorruptRecordError or
        ProtocolError for a record that cannot be decoded.
        """
        if not self._is_compacted:
            return (yield from self._read_piece(_REPLAYED_PIECE_BYTES, self._replay_batch))
        latest = self._latest
        return (
            (yield from self._read_piece(_PIECE_BYTES, latest.add))
            and latest.sort_some(_SORTED_PIECE_RECORDS)
            and (yield from self._replay_piece(latest.take_oldest(_PIECE_RECORDS)))
        )

    def _read_piece(
        self, size_bytes: int, add: Callable[[BatchHeader, bytes], None]
    ) -> Steps[bool]:
        """Read about `size_bytes` of the coordinator's log, and pass each record batch to the
        callback `add`, except for the control batches that cannot end a transaction.

        Return whether all records that existed when loading began have been read.
        """
        if self._offset >= self._end_offset:
            return True
        try:
            found = yield from self.log.read_in_steps(
                self._offset, size_bytes, max_offset=self._end_offset, min_one_batch=True
            )
        except KafkaError as error:
            if error.code is not ErrorCode.NOT_LEADER_OR_FOLLOWER:
                raise
            return False  # The log has moved to another directory, where the next piece reads it.
        if found.region is None:
            # Compaction has removed the remaining records.
            self._offset = self._end_offset
            return True
        try:
            data = found.region.read(0, found.size)
        finally:
            found.region.release()
        batches, in_transaction = list(walk(data)), self._latest.producers_in_transaction
        for position, header in batches:
            # Markers outlive their records by `delete.retention.ms`, so most of them end nothing.
            if not header.attributes & CONTROL_BIT or header.producer_id in in_transaction:
                add(header, data[position : position + header.size_bytes])
        self._offset = batches[-1][1].next_offset
        return bool(self._offset >= self._end_offset)

    def _replay_piece(self, entries: list[Entry]) -> Steps[bool]:
        """Apply records to the coordinator's state, and return whether they were the last ones."""
        for entry in entries:
            if isinstance(entry, PendingRecord):
                decoded = self._decode(entry.record)
                if decoded is not None:
                    self._shard.replay_in_transaction(entry.producer_id, decoded)
            else:
                self._replay(entry)
                if len(entry.value or b"") >= _LARGE_RECORD_BYTES:
                    yield
        return len(entries) < _PIECE_RECORDS

    def _replay_batch(self, header: BatchHeader, batch: bytes) -> None:
        for record in decode_batch(batch, STORED_LIMITS):
            decoded = self._decode(record)
            if decoded is not None:
                self._shard.replay(decoded._replace(offset=record.offset), record.timestamp)

    def _replay(self, record: Record) -> None:
        decoded = self._decode(record)
        if decoded is not None:
            self._shard.replay(decoded, record.timestamp)

    def _decode(self, record: Record) -> CoordinatorRecord | None:
        """Decode a record of the coordinator's topic. Return None if the record type is unknown,
        which means that a newer broker version wrote it.
        """
        schemas = self._shard.schemas
        try:
            about = schemas.decode_key(record.key or b"")
        except UnsupportedVersion as error:
            logger.warning("skipping a coordinator record of an unknown type: %s", error)
            return None
        if record.value is None:
            return CoordinatorRecord(about, None)
        content, version = schemas.decode_value(about.api_key, record.value)
        return CoordinatorRecord(about, content, version)
