"""Writing the segment that compaction puts into the place of others."""

from collections.abc import Iterator

from minikafka.runtime.disk import Disk
from minikafka.server.log.segment import Segment
from minikafka.server.log.segment_files import CLEANED_SUFFIX

BYTES_PER_STEP = 1 << 16


class CleanedSegmentWriter:
    """Writes batches to a new `segment`, small ones together and large ones in pieces."""

    def __init__(
        self, disk: Disk, directory: str, first: Segment, index_interval_bytes: int
    ) -> None:
        """The segment begins where `first` does, the first of those that it replaces."""
        self.segment = Segment.create(
            disk, directory, first.base_offset, first.created_ms, file_suffix=CLEANED_SUFFIX
        )
        self._index_interval_bytes = index_interval_bytes
        self._pending = bytearray()

    def add(self, last_offset: int, timestamp: int, batch: bytes) -> Iterator[int]:
        """Take a batch with its largest timestamp; yields the size of each write."""
        self.segment.batch_appended(last_offset, timestamp, len(batch), self._index_interval_bytes)
        for start in range(0, len(batch), BYTES_PER_STEP):
            self._pending += batch[start : start + BYTES_PER_STEP]
            if len(self._pending) >= BYTES_PER_STEP:
                yield self.write()

    def write(self) -> int:
        """Write all that was added; returns the number of bytes."""
        pending, self._pending = self._pending, bytearray()
        if pending:
            self.segment.file.append([pending])
        return len(pending)
