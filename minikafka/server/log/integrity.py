"""What was in the files when the log was opened is verified before it is served.

A batch's CRC covers its records, not its base offset and leader epoch, which leaders stamp; and no
index has a checksum. But all of these repeat each other: batches follow each other in offset and
epoch, an index entry names a batch, an aborted transaction follows from the batches of its
producer. Where they contradict each other the log room reports it, makes the index anew, or
refuses the read with CORRUPT_MESSAGE. What this process has written itself is believed.
"""

import logging
from collections.abc import Sequence
from struct import Struct

from minikafka.records.batch import CONTROL_BIT, HEADER_BYTES, LOG_OVERHEAD_BYTES, has_valid_crc
from minikafka.server.log.batches import NoBatchError, walk_headers
from minikafka.server.log.leader_epochs import LeaderEpochs
from minikafka.server.log.markers import read_marker
from minikafka.server.log.producers.snapshots import ProducerSnapshots
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.segment import Segment
from minikafka.server.log.segments import index_of_segment
from minikafka.server.log.transaction_index import AbortedTransaction

_LOG = logging.getLogger("minikafka.log")

_FOR_EVER_MS = 2**62
_WRONG_CRC = "the batch does not fit its CRC"
_unpack_length = Struct(">8xi").unpack_from


def verify_preexisting(
    segment: Segment, position: int, end: int, end_offset: int, epochs: LeaderEpochs
) -> None:
    """Verify the headers of the batches in [position, end), unless that was done before.

    They must be batches, in order, of their epochs and below `end_offset`. Raises CorruptLogError.
    """
    end = min(end, segment.preexisting_bytes)
    if segment.verified_from <= position and end <= segment.verified_to:
        return
    resumes = segment.verified_from <= position <= segment.verified_to
    start = segment.verified_to if resumes else position
    next_offset = segment.verified_next_offset if resumes and start else segment.base_offset
    stop = segment.size
    try:
        for at, header in walk_headers(segment.file, start, segment.size):
            # The batch behind the last one is looked at, too: it may be the last one that is wrong.
            if header.base_offset < next_offset:
                raise NoBatchError(at, f"offset {header.base_offset} after {next_offset - 1}")
            if at >= end:
                stop = at
                break
            if header.next_offset > end_offset:
                raise NoBatchError(at, f"a batch of offset {header.base_offset}, out of order")
            epoch = epochs.at(header.base_offset)
            if 0 <= epoch != header.partition_leader_epoch:
                raise NoBatchError(
                    at, f"epoch {header.partition_leader_epoch} at an offset of epoch {epoch}"
                )
            next_offset = header.next_offset
    except NoBatchError as fault:
        raise segment.corrupt(fault) from fault
    if not resumes:
        segment.verified_from = position
    segment.verified_to, segment.verified_next_offset = stop, next_offset


def intact_size(segment: Segment, position: int, size: int) -> int:
    """How many of `size` bytes from `position` lie before a batch that does not fit its CRC.

    The headers have been verified. Raises CorruptLogError if the first batch is such a one.
    """
    end, intact = min(position + size, segment.preexisting_bytes), segment.intact
    if not intact.start <= position <= intact.stop:
        intact = range(position, position)
    data, at = memoryview(segment.file.pread(max(end - intact.stop, 0), intact.stop)), 0
    while at + HEADER_BYTES <= len(data):
        batch_end = at + LOG_OVERHEAD_BYTES + _unpack_length(data, at)[0]
        if batch_end > len(data):
            break  # readers drop a batch that is cut short
        if not has_valid_crc(data[at:batch_end]):
            size = intact.stop + at - position
            break
        at = batch_end
    segment.intact = range(intact.start, intact.stop + at)
    if not size:
        raise segment.corrupt(NoBatchError(position, _WRONG_CRC))
    return size


def verify_if_read_again(segment: Segment, position: int, size: int) -> None:
    """Check the CRC of the batch that a read begins with, if the read before began there too.

    What breaks while this process runs is noticed by readers alone. One that cannot get past a
    batch asks for it again: then the log must say what is wrong. Raises CorruptLogError.
    """
    is_repeated, segment.last_read_position = segment.last_read_position == position, position
    if is_repeated and position != segment.crc_verified_position:
        if not has_valid_crc(segment.file.pread(size, position)):
            raise segment.corrupt(NoBatchError(position, _WRONG_CRC))
        segment.crc_verified_position = position


def verified_aborted_transactions(
    segments: Sequence[Segment], segment: Segment, snapshots: ProducerSnapshots
) -> Sequence[AbortedTransaction]:
    """A segment's aborted transactions as its file has them, or as they follow from the batches.

    The file may know more: of transactions whose records compaction has removed.
    """
    index = segment.transaction_index
    known = index.entries()
    if segment.preexisting_bytes and index.exists and not index.is_verified:
        index.is_verified = True
        derived = _derive_aborted(segments, segment, snapshots)
        missing = sorted(set(derived).difference(known))
        if missing:
            _LOG.error("%s: made anew, it lacks what the batches say: %s", index.path, missing)
            index.replace(derived)
            return derived
    return known


def _derive_aborted(
    segments: Sequence[Segment], segment: Segment, snapshots: ProducerSnapshots
) -> list[AbortedTransaction]:
    states = ProducerStates(_FOR_EVER_MS)
    start = snapshots.load(states, segment.base_offset, wall_ms=0)
    found: list[AbortedTransaction] = []
    first = max(0, index_of_segment(segments, start or 0))
    for one in segments[first : segments.index(segment) + 1]:
        for position, header in one.headers():
            if header.producer_id < 0 or header.last_offset < (start or 0):
                continue
            is_control = header.attributes & CONTROL_BIT
            batch = one.file.pread(header.size_bytes, position) if is_control else b""
            completed = states.update(header, header.base_offset, read_marker(header, batch))
            if completed is not None and completed.aborted and one is segment:
                found.append(states.transactions.aborted_entry(completed))
    return found
