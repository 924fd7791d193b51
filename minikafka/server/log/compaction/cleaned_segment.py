"""Writes the compacted segment that replaces a group of old segments."""

from collections.abc import Iterator

from minikafka.runtime.disk import Disk
from minikafka.server.log.segment import Segment
from minikafka.server.log.segment_files import CLEANED_SUFFIX

BYTES_PER_STEP = 1 << 16


class CleanedSegmentWriter:
    """Writes batches to a new segment, combining small batches and splitting up large writes."""

    def __init__(
        self, disk: Disk, directory: str, first: Segment, index_interval_bytes: int
    ) -> None:
        """Create the new segment with the base offset of `first`, the first segment that it
        replaces.
        """
        self.segment = Segment.create(
            disk, directory, first.base_offset, first.created_ms, file_suffix=CLEANED_SUFFIX
        )
        self._index_interval_bytes = index_interval_bytes
        self._pending = bytearray()

    def add(self, last_offset: int, timestamp: int, batch: bytes) -> Iterator[int]:
        """Add a batch whose largest timestamp is `timestamp`. Yield the size of each resulting
        write.
        """
        self.segment.batch_appended(last_offset, timestamp, len(batch), self._index_interval_bytes)
        for start in range(0, len(batch), BYTES_PER_STEP):
            self._pending += batch[start : start + BYTES_PER_STEP]
            if len(self._pending) >= BYTES_PER_STEP:
                yield self.write()

    def write(self) -> int:
        """Write all buffered data to the segment file and return the number of bytes written."""
        pending, self._pending = self._pending, bytearray()
        if pending:
            self.segment.file.append([pending])
        return len(pending)
