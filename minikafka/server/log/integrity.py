"""Verifies the data that already existed when a log was opened, before serving it to clients.

A batch's CRC does not cover its base offset or leader epoch, and the indexes have no checksums.
However, this data is redundant and can be cross-checked. Offsets and epochs increase from batch to
batch, each index entry refers to a batch, and aborted transactions can be derived from the batches.
On a mismatch, the broker logs an error and either rebuilds the index or fails the read with
`CORRUPT_MESSAGE`. Data that this process wrote itself is trusted.
"""

import logging
from collections.abc import Sequence
from struct import Struct

from minikafka.records.batch import CONTROL_BIT, HEADER_BYTES, LOG_OVERHEAD_BYTES, has_valid_crc
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.batches import NoBatchError, walk_headers
from minikafka.server.log.leader_epochs import LeaderEpochs
from minikafka.server.log.markers import read_marker
from minikafka.server.log.producers.snapshots import ProducerSnapshots
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.segment import Segment
from minikafka.server.log.segments import index_of_segment
from minikafka.server.log.transaction_index import AbortedTransaction

_LOG = logging.getLogger("minikafka.log")

_NEVER_EXPIRES_MS = 2**62
_WRONG_CRC = "the batch does not match its CRC"
_unpack_length = Struct(">8xi").unpack_from


def verify_preexisting(
    segment: Segment, position: int, end: int, end_offset: int, epochs: LeaderEpochs
) -> None:
    """Verify the batch headers between the byte positions `position` and `end` of a segment.

    Only data that existed when the log was opened is checked, and a range that was just verified is
    skipped. The batches must be in offset order, match the leader epoch cache, and end below
    `end_offset`. Raises `CorruptLogError` otherwise.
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
            # Also check the following batch, because it can reveal a wrong offset in the last one.
            if header.base_offset < next_offset:
                raise NoBatchError(
                    at, f"offset {header.base_offset} follows offset {next_offset - 1}"
                )
            if at >= end:
                stop = at
                break
            if header.next_offset > end_offset:
                raise NoBatchError(at, f"the batch at offset {header.base_offset} is out of order")
            epoch = epochs.at(header.base_offset)
            if 0 <= epoch != header.partition_leader_epoch:
                raise NoBatchError(
                    at,
                    f"the batch has leader epoch {header.partition_leader_epoch}, but its offset "
                    f"belongs to epoch {epoch}",
                )
            next_offset = header.next_offset
    except NoBatchError as fault:
        raise segment.corrupt(fault) from fault
    if not resumes:
        segment.verified_from = position
    segment.verified_to, segment.verified_next_offset = stop, next_offset


def intact_size(segment: Segment, position: int, size: int) -> int:
    """Check the CRCs of the batches in `size` bytes of a segment, and return the number of bytes
    before the first corrupt batch.

    The range starts at `position`, and its headers must already be verified. Only data that existed
    when the log was opened is checked. Raises `CorruptLogError` if the first batch has a wrong CRC.
    """
    end, intact = min(position + size, segment.preexisting_bytes), segment.intact
    if not intact.start <= position <= intact.stop:
        intact = range(position, position)
    data, at = memoryview(segment.file.pread(max(end - intact.stop, 0), intact.stop)), 0
    while at + HEADER_BYTES <= len(data):
        batch_end = at + LOG_OVERHEAD_BYTES + _unpack_length(data, at)[0]
        if batch_end > len(data):
            break  # Clients ignore a truncated batch.
        if not has_valid_crc(data[at:batch_end]):
            size = intact.stop + at - position
            break
        at = batch_end
    segment.intact = range(intact.start, intact.stop + at)
    if not size:
        raise segment.corrupt(NoBatchError(position, _WRONG_CRC))
    return size


def verify_if_read_again(segment: Segment, position: int, size: int) -> None:
    """Check the CRC of the first batch of a read if the previous read started at the same position.

    The broker does not normally check CRCs when it serves data that it wrote itself, so clients are
    the first to notice corruption of that data. A client that cannot get past a batch fetches it
    again, which lets the broker detect and log the problem. Raises `CorruptLogError` if the CRC
    does not match.
    """
    is_repeated, segment.last_read_position = segment.last_read_position == position, position
    if is_repeated and position != segment.crc_verified_position:
        if not has_valid_crc(segment.file.pread(size, position)):
            raise segment.corrupt(NoBatchError(position, _WRONG_CRC))
        segment.crc_verified_position = position


def verified_aborted_transactions(
    segments: Sequence[Segment], segment: Segment, snapshots: ProducerSnapshots
) -> Sequence[AbortedTransaction]:
    """Return a segment's aborted transactions, rebuilding the index if it is missing entries.

    Extra entries in the index file are allowed, because compaction may have removed the records of
    those transactions.
    """
    index = segment.transaction_index
    known = index.entries()
    if segment.preexisting_bytes and index.exists and not index.is_verified:
        index.is_verified = True
        derived = _derive_aborted(segments, segment, snapshots)
        missing = sorted(set(derived).difference(known))
        if missing:
            _LOG.error(
                "%s: rebuilding the transaction index, which lacks these aborted transactions: %s",
                index.path,
                missing,
            )
            index.replace(derived)
            return derived
    return known


def _derive_aborted(
    segments: Sequence[Segment], segment: Segment, snapshots: ProducerSnapshots
) -> list[AbortedTransaction]:
    states = ProducerStates(_NEVER_EXPIRES_MS)
    start = run_to_completion(snapshots.restore(states, segment.base_offset, wall_ms=0))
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
