"""Remembers the batches of a log that expand too far for compaction to read them.

See docs/design/log.md#oversized-batches.
"""

import logging

from minikafka.records.batch import BatchHeader
from minikafka.records.errors import DecompressionLimitError
from minikafka.server.log.partition_log import PartitionLog

_LOG = logging.getLogger("minikafka.cleaner")


class OversizedBatches:
    """The oversized batches of one log. Later passes need not decompress these batches again."""

    def __init__(self, log: PartitionLog) -> None:
        self._log = log
        # After a truncation, another batch can have the same offset.
        self._crc_by_offset: dict[int, int] = {}

    def __contains__(self, header: BatchHeader) -> bool:
        return self._crc_by_offset.get(header.base_offset) == header.crc

    def add(self, header: BatchHeader, reason: DecompressionLimitError) -> None:
        self._crc_by_offset[header.base_offset] = header.crc
        _LOG.warning(
            "%s-%d: compaction keeps the batch at offset %d and all later tombstones, because %s",
            self._log.topic,
            self._log.partition,
            header.base_offset,
            reason.message,
        )

    def forget_deleted(self) -> None:
        known, start = self._crc_by_offset, self._log.segments.base_offsets[0]
        self._crc_by_offset = {offset: crc for offset, crc in known.items() if offset >= start}
