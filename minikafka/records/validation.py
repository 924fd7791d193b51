"""What a leader accepts from a producer, in the order in which Kafka checks it.

`require_one_batch` runs before the partition's log is looked at, `validate` in the log. Between
them lie the api's checks (topic known, leader here), after them sequence and epoch of the producer.

Records of an uncompressed batch are always walked. A compressed batch that keeps its codec is
checked by its header only: the broker need not decompress it and may even lack the codec's package.
It is opened, and walked like the others, when something depends on its records: a compacted topic
wants keys, another codec of the topic wants a new batch, a header whose timestamps the topic would
refuse is given the benefit of the doubt, and one without a possible largest timestamp gets the true
one. (Kafka opens every batch and refuses more: leftovers behind the last record, inner offsets out
of order, timestamps that the header hides.)

The header is corrected where need be: it leaves with the largest timestamp of the records and with
the timestamp type of the topic.
"""

from struct import Struct

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.types import Buffer
from minikafka.records.batch import (
    ATTRIBUTES_AT,
    BATCH_LENGTH_AT,
    CODEC_MASK,
    CONTROL_BIT,
    CREATE_TIME,
    HEADER_BYTES,
    INT16,
    INT32,
    INT64,
    KNOWN_ATTRIBUTES,
    LOG_APPEND_TIME,
    LOG_OVERHEAD_BYTES,
    MAGIC,
    MAGIC_AT,
    MAX_TIMESTAMP_AT,
    NO_TIMESTAMP,
    TIMESTAMP_TYPE_BIT,
    BatchHeader,
    read_header,
    rewrite_crc,
)
from minikafka.records.boundaries import offsets_in_order, walk_records
from minikafka.records.compression import Codec, decompress
from minikafka.records.conversion import convert
from minikafka.records.crc import crc32c
from minikafka.records.errors import (
    CorruptRecordError,
    DecompressionLimitError,
    InvalidRecordsError,
    MissingExtraError,
)
from minikafka.records.inspection import (
    header_times_fit,
    inspect,
    lenient_records,
    out_of_window,
    strict_records,
    time_without_records,
)
from minikafka.records.repeats import walk_repeats
from minikafka.records.rules import ProduceRules
from minikafka.records.varint import MalformedRecordError

__all__ = ["InvalidRecordsError", "ProduceRules", "require_one_batch", "validate"]

DECOMPRESSED_LIMIT_BYTES = 100 * 1024 * 1024
"""Nobody could have sent more uncompressed: the default of socket.request.max.bytes."""

_LEAST_BATCH_LENGTH = 14
"""The overhead of a message of format v0: what Kafka asks of any batch before it looks closer."""
_UNKNOWN = -(1 << 64)
"""A lower bound that says nothing."""
_UP_TO_MAGIC_BYTES = MAGIC_AT + 1
_FIRST_VERSION_WITH_ZSTD = 7
_ZSTD = int(Codec.ZSTD)  # Looking a member of an enum up is slow, and every batch needs this one.
_unpack_length_magic_attributes = Struct(">8xi4xb4xh").unpack_from


def require_one_batch(records: memoryview | None, api_version: int) -> memoryview:
    """The one whole v2 batch that `records` must hold, without a cut batch behind it.

    Raises InvalidRecordsError (2, 76, 87), all of them `before_log`.
    """
    if records is not None and len(records) >= HEADER_BYTES:
        batch_length, magic, attributes = _unpack_length_magic_attributes(records)
        if (  # nearly always: one whole v2 batch and no more, in a codec of all versions
            batch_length + LOG_OVERHEAD_BYTES == len(records)
            and magic == MAGIC
            and attributes & CODEC_MASK < _ZSTD
        ):
            return records
    size = None if records is None else _whole_batch(records, 0, explain=True)
    if records is None or size is None or records[MAGIC_AT] != MAGIC:
        raise InvalidRecordsError(ErrorCode.INVALID_RECORD, before_log=True)
    codec = records[ATTRIBUTES_AT + 1] & CODEC_MASK
    if codec == Codec.ZSTD and api_version < _FIRST_VERSION_WITH_ZSTD:
        raise InvalidRecordsError(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, before_log=True)
    if size < len(records) and _whole_batch(records, size, explain=False) is not None:
        raise InvalidRecordsError(ErrorCode.INVALID_RECORD, before_log=True)
    if size < HEADER_BYTES:
        raise InvalidRecordsError(ErrorCode.CORRUPT_MESSAGE, before_log=True)
    return records[:size]


def _whole_batch(records: memoryview, at: int, *, explain: bool) -> int | None:
    """The size of the batch at `at`, None when the bytes end within it.

    Raises InvalidRecordsError (2) on what cannot be a batch of any format, with a text if
    `explain`.
    """
    left = len(records) - at
    if left < LOG_OVERHEAD_BYTES:
        return None
    length: int = INT32.unpack_from(records, at + BATCH_LENGTH_AT)[0]
    if length < _LEAST_BATCH_LENGTH:
        text = (
            f"Record size {length} is less than the minimum record overhead ({_LEAST_BATCH_LENGTH})"
        )
        raise _not_a_batch(text if explain else "")
    if left < _UP_TO_MAGIC_BYTES:
        return None
    magic = records[at + MAGIC_AT]
    if magic > MAGIC:
        signed = magic - 256 if magic > 127 else magic
        raise _not_a_batch(f"Invalid magic found in record: {signed}" if explain else "")
    size = length + LOG_OVERHEAD_BYTES
    return size if size <= left else None


def _not_a_batch(text: str) -> InvalidRecordsError:
    return InvalidRecordsError(ErrorCode.CORRUPT_MESSAGE, text, before_log=True)


def validate(
    batch: memoryview, rules: ProduceRules, wall_ms: int, topic_partition: str = ""
) -> tuple[memoryview, BatchHeader]:
    """The batch to append and its header, from a batch that passed `require_one_batch`.

    `batch` is writable, and its header is corrected in place; a recompressed batch is a new buffer.
    `wall_ms` is now; `topic_partition` ("orders-0") only appears in texts. Raises
    InvalidRecordsError, and MissingExtraError when a batch must be opened or recompressed whose
    codec's package is missing.
    """
    header = read_header(batch)
    base_offset, _, _, _, crc, attributes, last_delta, _, claimed, producer, _, sequence, count = (
        header
    )
    codec = attributes & CODEC_MASK
    if base_offset != 0:
        raise InvalidRecordsError(ErrorCode.INVALID_RECORD)
    if len(batch) > rules.max_message_bytes:
        raise InvalidRecordsError(ErrorCode.MESSAGE_TOO_LARGE, before_log=True)
    if crc32c(batch[ATTRIBUTES_AT:]) != crc:
        raise InvalidRecordsError(ErrorCode.CORRUPT_MESSAGE, before_log=True)
    if codec > _ZSTD:
        raise InvalidRecordsError(ErrorCode.UNKNOWN_SERVER_ERROR)
    if not 0 < count == last_delta + 1 or attributes & CONTROL_BIT or sequence < 0 <= producer:
        raise InvalidRecordsError(ErrorCode.INVALID_RECORD)
    if rules.codec is not None and rules.codec != codec:
        batch, header = _converted(batch, header, rules, wall_ms, topic_partition)
    else:
        if not codec:
            try:
                _, largest = _check_records(
                    batch[HEADER_BYTES:], header, rules, wall_ms, topic_partition
                )
            except MalformedRecordError as error:
                raise InvalidRecordsError(_code_of(error)) from error
        elif rules.compacted or not header_times_fit(header, rules, wall_ms):
            largest = _check_compressed(batch, header, rules, wall_ms, topic_partition)
        else:
            largest = claimed
        if (
            largest != claimed
            or largest < 0
            or rules.timestamp_type
            or attributes & TIMESTAMP_TYPE_BIT
        ):
            header = _correct_header(batch, header, rules, largest, wall_ms)
    if len(batch) > rules.segment_bytes:
        raise InvalidRecordsError(ErrorCode.RECORD_LIST_TOO_LARGE, before_log=True)
    return batch, header


def _code_of(error: MalformedRecordError) -> ErrorCode:
    """What Kafka answers for the records of an uncompressed batch."""
    return ErrorCode.UNKNOWN_SERVER_ERROR if error.unreadable_length else ErrorCode.INVALID_RECORD


def _check_compressed(
    batch: memoryview, header: BatchHeader, rules: ProduceRules, wall_ms: int, topic_partition: str
) -> int:
    """Open a batch that stays compressed as it is; the largest timestamp.

    Kafka skims such records: it does not see wrong record lengths, but it wants offset deltas in
    order.
    """
    try:
        data = _decompressed(batch, header)
    except MissingExtraError:
        if rules.compacted:
            raise
        return time_without_records(header, rules, wall_ms)
    count = header.record_count
    try:
        _, largest = _check_records(data, header, rules, wall_ms, topic_partition, skimmed=True)
        in_order = offsets_in_order(data, count)
    except MalformedRecordError:
        try:
            largest, in_order = inspect(
                lenient_records(data, count),
                header,
                rules,
                wall_ms,
                topic_partition=topic_partition,
                skimmed=True,
            )
        except MalformedRecordError as error:
            raise InvalidRecordsError(ErrorCode.INVALID_RECORD) from error
    if not in_order:
        raise InvalidRecordsError(ErrorCode.UNKNOWN_SERVER_ERROR)
    return largest


def _converted(
    batch: memoryview, header: BatchHeader, rules: ProduceRules, wall_ms: int, topic_partition: str
) -> tuple[memoryview, BatchHeader]:
    """The batch in the codec of the topic."""
    assert rules.codec is not None
    is_compressed = header.attributes & CODEC_MASK != Codec.NONE
    data: Buffer = _decompressed(batch, header) if is_compressed else batch[HEADER_BYTES:]
    try:
        smallest, largest = _check_records(data, header, rules, wall_ms, topic_partition)
    except MalformedRecordError as error:
        code = ErrorCode.INVALID_RECORD if is_compressed else _code_of(error)
        raise InvalidRecordsError(code) from error
    if rules.timestamp_type == LOG_APPEND_TIME:
        largest = wall_ms
    new_batch = convert(data, header, rules, smallest, largest)
    if len(new_batch) > rules.max_message_bytes:
        raise InvalidRecordsError(ErrorCode.MESSAGE_TOO_LARGE, before_log=True)
    return new_batch, read_header(new_batch)


def _decompressed(batch: memoryview, header: BatchHeader) -> bytes:
    try:
        return decompress(
            header.attributes & CODEC_MASK, batch[HEADER_BYTES:], DECOMPRESSED_LIMIT_BYTES
        )
    except DecompressionLimitError as error:
        raise InvalidRecordsError(ErrorCode.MESSAGE_TOO_LARGE, before_log=True) from error
    except CorruptRecordError as error:
        raise InvalidRecordsError(ErrorCode.UNKNOWN_SERVER_ERROR) from error


def _check_records(
    data: Buffer,
    header: BatchHeader,
    rules: ProduceRules,
    wall_ms: int,
    topic_partition: str,
    skimmed: bool = False,
) -> tuple[int, int]:
    """Walk a body: (a lower bound of the timestamps, the largest one).

    Raises MalformedRecordError, and InvalidRecordsError for records that the topic refuses.
    """
    count = header.record_count
    max_delta, min_delta, has_null_key = walk_repeats(data, count) or walk_records(data, count)
    if header.attributes & TIMESTAMP_TYPE_BIT:
        # The producer says that all records have the header's time.
        smallest = largest = header.max_timestamp
        fits = (
            rules.timestamp_type == CREATE_TIME
            and largest != NO_TIMESTAMP
            and not out_of_window(largest, rules, wall_ms)
        )
    elif rules.timestamp_type == LOG_APPEND_TIME:
        smallest, largest = _UNKNOWN, wall_ms
        fits = True
    else:
        base = header.base_timestamp
        smallest, largest = base + min_delta, base + max_delta
        fits = wall_ms - smallest <= rules.before_max_ms and largest - wall_ms <= rules.after_max_ms
    if fits and not (rules.compacted and has_null_key):
        return smallest, largest
    largest, _ = inspect(
        strict_records(data, count),
        header,
        rules,
        wall_ms,
        topic_partition=topic_partition,
        skimmed=skimmed,
    )
    return _UNKNOWN, largest


def _correct_header(
    batch: memoryview, header: BatchHeader, rules: ProduceRules, largest: int, wall_ms: int
) -> BatchHeader:
    """Give the header the topic's timestamp type and the true largest timestamp.

    Only where one of them differs is the batch changed, and then unknown attribute bits go, as in
    Kafka.
    """
    sent_type = header.attributes & TIMESTAMP_TYPE_BIT
    if rules.timestamp_type == LOG_APPEND_TIME:
        wanted_type, wanted = TIMESTAMP_TYPE_BIT, wall_ms
    else:
        wanted_type, wanted = 0, largest if largest >= 0 else NO_TIMESTAMP
    if sent_type == wanted_type and header.max_timestamp == wanted:
        return header
    attributes = header.attributes & KNOWN_ATTRIBUTES & ~TIMESTAMP_TYPE_BIT | wanted_type
    INT16.pack_into(batch, ATTRIBUTES_AT, attributes)
    INT64.pack_into(batch, MAX_TIMESTAMP_AT, wanted)
    rewrite_crc(batch)
    return read_header(batch)
