"""What a read of a log asks for, and its possible outcomes."""

from enum import Enum
from typing import NamedTuple

from minikafka.runtime.disk import FileRegion
from minikafka.server.log.formats.transaction_index import AbortedTransaction
from minikafka.server.log.segments.empty_markers import without_empty_markers
from minikafka.server.log.segments.segment import Segment


class ReadRequest(NamedTuple):
    """Asks for batches, from the one that contains `offset` to the last one below `max_offset`.

    The result is limited to `max_bytes`, except that `min_one_batch` admits a first batch of any
    size. A partial batch at the end is omitted if the index shows where it starts and at least
    `min_bytes` remain.

    `with_aborted` also asks for the aborted transactions. If `offset_count` is positive, the caller
    needs only the batches with that many offsets. `skips_empty` starts the read at a batch that has
    records, if there is one. `for_follower` is true if another broker will check the CRCs.
    """

    offset: int
    max_bytes: int
    max_offset: int
    min_one_batch: bool
    min_bytes: int = 0
    with_aborted: bool = False
    offset_count: int = 0
    skips_empty: bool = False
    for_follower: bool = False

    def admits(self, first_size: int) -> bool:
        """Return whether the result may begin with a batch of `first_size` bytes."""
        return self.min_one_batch or first_size <= self.max_bytes


class NoBatches(Enum):
    """The reason why a read returns nothing."""

    AT_END = "no batch lies between the requested offsets"
    TOO_LARGE = "the first batch exceeds the size limit"


class BatchRange(NamedTuple):
    """Consecutive batches of a segment. The range is valid while `LogSegments.version` stays the
    same. `first_size` is the size of its first batch. `reaches_end` is true if a higher
    `max_offset` could have made the range longer.
    """

    segment: Segment
    position: int
    size: int
    first_size: int
    reaches_end: bool
    aborted: list[AbortedTransaction] | None = None

    def limited_to(self, request: ReadRequest) -> ReadOutcome:
        if not request.admits(self.first_size):
            return NoBatches.TOO_LARGE
        return self._replace(size=min(self.size, max(request.max_bytes, self.first_size)))

    def region(self) -> FileRegion:
        """Return the range for reading or sending. The caller must release the result."""
        return self.segment.open_file().region(self.position, self.size)

    def for_fetch(self) -> bytes | FileRegion:
        """Like `region`, but in a form that every client can read. The result may be shorter."""
        return without_empty_markers(self.segment, self.position, self.size)


ReadOutcome = BatchRange | NoBatches


class LogRead(NamedTuple):
    """The result of a log read: `region` is the byte range of a segment file that holds the
    batches, and `size` is its length.

    If there is no data, `region` is None and `size` is 0. The caller must call `region.release()`
    so that the file can be closed.
    """

    region: FileRegion | None
    size: int


NOTHING = LogRead(None, 0)
