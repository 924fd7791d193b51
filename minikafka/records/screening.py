"""Recognises produced batches that can be stored as they came, several in one pass (ADR 24).

Screening refuses nothing and changes nothing. Whatever it does not pass is for `validation` to
judge, which corrects headers, recompresses, and knows Kafka's errors and their order.
"""

from collections.abc import Iterable
from itertools import product

from minikafka.records.batch import (
    ATTRIBUTES_AT,
    CODEC_MASK,
    CREATE_TIME,
    HEADER_BYTES,
    LOG_OVERHEAD_BYTES,
    MAGIC,
    TRANSACTIONAL_BIT,
    BatchHeader,
    Extent,
    unpack_header,
)
from minikafka.records.boundaries import known_skeleton, walk_records
from minikafka.records.compression import Codec
from minikafka.records.crc import crc32c
from minikafka.records.rules import ProduceRules
from minikafka.records.validation import FIRST_VERSION_WITH_ZSTD
from minikafka.records.varint import MalformedRecordError

Screened = tuple[list[int], list[Extent], int, int, list[BatchHeader]]
"""What a log must know to append batches: their base offsets followed by the new log end; their
extents; their total size; their largest timestamp; the headers, with base offsets, of those that
concern the producer state."""


def _passing_attributes(
    topic_codec: int | None, compacted: bool, knows_zstd: bool
) -> frozenset[int]:
    """Of batches that the topic need not recompress, or decompress to see their keys."""
    return frozenset(
        codec | transactional
        for codec in ([Codec.NONE] if compacted else Codec)
        for transactional in (0, TRANSACTIONAL_BIT)
        if topic_codec in (None, codec) and (codec != Codec.ZSTD or knows_zstd)
    )


_PASSING = {
    case: _passing_attributes(*case)
    for case in product([None, *map(int, Codec)], (False, True), (False, True))
}


def screen(
    batches: Iterable[memoryview], offset: int, rules: ProduceRules, api_version: int, wall_ms: int
) -> Screened | None:
    """Count the batches' offsets from `offset` on, if validation would accept all unchanged.

    Each has 61 bytes or more.
    """
    if rules.timestamp_type != CREATE_TIME:
        return None
    passing = _PASSING[rules.codec, rules.compacted, api_version >= FIRST_VERSION_WITH_ZSTD]
    earliest = wall_ms - rules.before_max_ms if wall_ms > rules.before_max_ms else 1
    latest = wall_ms + rules.after_max_ms
    offsets, extents, sequenced = [offset], [], []
    size_bytes = newest_ms = skeleton_size = skeleton_count = 0
    for batch in batches:
        size = len(batch)
        (
            base_offset,
            length,
            _,
            magic,
            crc,
            attributes,
            last_offset_delta,
            first_ms,
            max_ms,
            producer_id,
            _,
            base_sequence,
            count,
        ) = fields = unpack_header(batch)
        if not (
            base_offset == 0
            and magic == MAGIC
            and attributes in passing
            and length + LOG_OVERHEAD_BYTES == size <= rules.max_message_bytes
            and 0 < count == last_offset_delta + 1
            and (producer_id < 0 or base_sequence >= 0)
            and earliest <= first_ms <= max_ms <= latest
            and crc32c(batch[ATTRIBUTES_AT:]) == crc
        ):
            return None
        if not attributes & CODEC_MASK:
            if size != skeleton_size or count != skeleton_count:
                skeleton_size, skeleton_count = size, count
                unpack, pieces = known_skeleton(
                    size - HEADER_BYTES, count, needs_keys=rules.compacted
                )
            if not (
                (pieces and first_ms == max_ms and unpack(batch, HEADER_BYTES) == pieces)
                or _records_pass(batch, count, earliest - first_ms, max_ms - first_ms, rules)
            ):
                return None
        if producer_id >= 0 or attributes & TRANSACTIONAL_BIT:
            sequenced.append(tuple.__new__(BatchHeader, (offset, *fields[1:])))
        if max_ms > newest_ms:
            newest_ms = max_ms
        size_bytes += size
        extents.append((offset + last_offset_delta, max_ms, size))
        offsets.append(offset := offset + count)
    if size_bytes > rules.segment_bytes:
        return None
    return offsets, extents, size_bytes, newest_ms, sequenced


def _records_pass(
    batch: memoryview, count: int, least_delta: int, claimed_delta: int, rules: ProduceRules
) -> bool:
    try:
        largest, smallest, has_null_key = walk_records(batch[HEADER_BYTES:], count, claimed_delta)
    except MalformedRecordError:
        return False
    return (
        largest == claimed_delta
        and smallest >= least_delta
        and not (has_null_key and rules.compacted)
    )
