"""Exceptions for invalid records. Each carries the error code that Kafka returns in that case."""

from collections.abc import Sequence
from typing import Literal

from minikafka.protocol.errors import ErrorCode, KafkaError

RecordErrors = Sequence[tuple[int, str | None]]
_Unit = Literal["bytes", "records", "headers"]


class CorruptRecordError(KafkaError):
    """The data is not a valid record batch, or its CRC does not match (`CORRUPT_MESSAGE`)."""

    def __init__(self, message: str = "") -> None:
        super().__init__(ErrorCode.CORRUPT_MESSAGE, message)


class DecompressionLimitError(CorruptRecordError):
    """A batch exceeds one of the caller's `BatchLimits`. `unit` is the name of that limit."""

    def __init__(self, limit: int, unit: _Unit = "bytes") -> None:
        super().__init__(f"the batch expands to more than {limit} {unit}")
        self.limit = limit
        self.unit = unit


class OverstatedSizeError(DecompressionLimitError):
    """The framing of compressed data allows more than the limit, but the data is invalid anyway.

    Only the leader tells this from an oversized batch, which it might accept.
    """

    def __init__(self, limit: int, damage: str) -> None:
        super().__init__(limit)
        self.damage = damage


class InvalidRecordsError(KafkaError):
    """The leader rejects the records in a Produce request.

    `message` and `record_errors` fill the `error_message` and `record_errors` fields of the
    response, and are empty for most errors. Each record error is (index of the record in its batch,
    text). `before_log` is true if the response must have -1 in its `log_start_offset` field instead
    of the real offset, as Kafka's response does for this error. `reason` says what is wrong with
    the records, for the broker's log.
    """

    def __init__(
        self,
        code: ErrorCode,
        message: str = "",
        *,
        record_errors: RecordErrors = (),
        before_log: bool = False,
        reason: str = "",
    ) -> None:
        super().__init__(code, message)
        # Do not fall back to the error code's default text, because Kafka returns null here.
        self.message = message
        self.record_errors: list[tuple[int, str | None]] = list(record_errors)
        self.before_log = before_log
        self.reason = reason or (record_errors[0][1] if record_errors else message)


class InvalidHeaderError(InvalidRecordsError):
    """The leader rejects a batch's header or framing, which it checks under all settings."""


class OversizedBatchError(InvalidRecordsError):
    """A compressed batch is too large for the leader to examine (`MESSAGE_TOO_LARGE`)."""

    def __init__(self, limit: int, unit: _Unit) -> None:
        reason = DecompressionLimitError(limit, unit).message
        super().__init__(ErrorCode.MESSAGE_TOO_LARGE, before_log=True, reason=reason)
        self.unit = unit


class OversizedRecordError(InvalidRecordsError):
    """A compressed record exceeds `max.decompressed.message.bytes` (`INVALID_RECORD`)."""

    def __init__(self, limit_bytes: int) -> None:
        super().__init__(
            ErrorCode.INVALID_RECORD,
            f"a compressed batch contains a record of more than {limit_bytes} bytes "
            "(max.decompressed.message.bytes)",
        )
