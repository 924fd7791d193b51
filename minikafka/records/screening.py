"""Recognises produced batches that can be stored as they came, several in one pass (ADR 24).

Screening refuses nothing and changes nothing. Whatever it does not pass is for `validation` to
judge, which corrects headers, recompresses, and knows Kafka's errors and their order.
"""

from collections.abc import Iterable
from functools import cache
from typing import NamedTuple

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
    read_header,
    unpack_header,
)
from minikafka.records.boundaries import known_skeleton, walk_records
from minikafka.records.compression import Codec
from minikafka.records.crc import crc32c
from minikafka.records.rules import ProduceRules
from minikafka.records.validation import FIRST_VERSION_WITH_ZSTD
from minikafka.records.varint import MalformedRecordError


class Screened(NamedTuple):
    """What a log must know to append batches without looking at them again."""

    offsets: list[int]
    """The base offset of each, then the offset behind the last."""
    extents: list[Extent]
    size_bytes: int
    max_timestamp: int
    sequenced: dict[int, BatchHeader]
    """Those that concern the producer state, by base offset."""


@cache
def _passing_attributes(
    topic_codec: int | None, compacted: bool, api_version: int
) -> frozenset[int]:
    """Of batches that the topic need not recompress, or decompress to see their keys."""
    return frozenset(
        codec | transactional
        for codec in ([Codec.NONE] if compacted else Codec)
        for transactional in (0, TRANSACTIONAL_BIT)
        if topic_codec in (None, codec)
        and (codec != Codec.ZSTD or api_version >= FIRST_VERSION_WITH_ZSTD)
    )


def screen(
    batches: Iterable[memoryview], offset: int, rules: ProduceRules, api_version: int, wall_ms: int
) -> Screened | None:
    """Count the batches' offsets from `offset` on, if validation would accept all unchanged.

    Each has 61 bytes or more.
    """
    if rules.timestamp_type != CREATE_TIME:
        return None
    passing = _passing_attributes(rules.codec, rules.compacted, api_version)
    max_bytes = min(rules.max_message_bytes, rules.segment_bytes)
    earliest, latest = max(1, wall_ms - rules.before_max_ms), wall_ms + rules.after_max_ms
    offsets, extents, sequenced = [offset], [], {}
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
        ) = unpack_header(batch)
        if not (
            base_offset == 0
            and magic == MAGIC
            and attributes in passing
            and length + LOG_OVERHEAD_BYTES == size <= max_bytes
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
            sequenced[offset] = read_header(batch)
        if max_ms > newest_ms:
            newest_ms = max_ms
        size_bytes += size
        extents.append((offset + last_offset_delta, max_ms, size))
        offsets.append(offset := offset + count)
    return tuple.__new__(Screened, (offsets, extents, size_bytes, newest_ms, sequenced))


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
