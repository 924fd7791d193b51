"""Recognises produced batches that can be stored as they came, several in one pass (ADR 24).

Screening refuses nothing and changes nothing. Whatever it does not pass is for `validation` to
judge, which corrects headers, recompresses, and knows Kafka's errors and their order.
"""

from collections.abc import Iterable
from functools import cache

from minikafka.records.batch import (
    ATTRIBUTES_AT,
    CODEC_MASK,
    CREATE_TIME,
    HEADER_BYTES,
    LOG_OVERHEAD_BYTES,
    MAGIC,
    TRANSACTIONAL_BIT,
    BatchHeader,
    read_header,
)
from minikafka.records.boundaries import walk_records
from minikafka.records.compression import Codec
from minikafka.records.crc import crc32c
from minikafka.records.rules import ProduceRules
from minikafka.records.validation import FIRST_VERSION_WITH_ZSTD
from minikafka.records.varint import MalformedRecordError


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
    batches: Iterable[memoryview], rules: ProduceRules, api_version: int, wall_ms: int
) -> list[BatchHeader] | None:
    """The headers, if validation would accept every batch unchanged. Each has 61 bytes or more."""
    if rules.timestamp_type != CREATE_TIME:
        return None
    passing = _passing_attributes(rules.codec, rules.compacted, api_version)
    max_bytes = min(rules.max_message_bytes, rules.segment_bytes)
    earliest, latest = max(1, wall_ms - rules.before_max_ms), wall_ms + rules.after_max_ms
    headers = []
    for batch in batches:
        headers.append(header := read_header(batch))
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
        ) = header
        if not (
            base_offset == 0
            and magic == MAGIC
            and attributes in passing
            and length + LOG_OVERHEAD_BYTES == len(batch) <= max_bytes
            and 0 < count == last_offset_delta + 1
            and (producer_id < 0 or base_sequence >= 0)
            and earliest <= first_ms <= max_ms <= latest
            and crc32c(batch[ATTRIBUTES_AT:]) == crc
        ):
            return None
        if attributes & CODEC_MASK:
            continue
        span_ms = max_ms - first_ms
        try:
            largest, smallest, has_null_key = walk_records(batch[HEADER_BYTES:], count, span_ms)
        except MalformedRecordError:
            return None
        if (
            largest != span_ms
            or first_ms + smallest < earliest
            or (has_null_key and rules.compacted)
        ):
            return None
    return headers
