"""The result of appending a batch to a partition (Kafka: LogAppendInfo)."""

from dataclasses import dataclass


@dataclass(slots=True)
class Appended:
    """The offsets and timestamp of an appended batch.

    `log_append_time` is -1 unless the topic uses LogAppendTime or the batch was a duplicate. For a
    duplicate, it is the original batch's timestamp, as in Kafka. `required_offset` is the high
    watermark that a request with acks=all waits for.

    `unconfirmed_producer_id` is set if the batch repeats one of a transaction that has ended. It
    must not be acknowledged before `RecordAppender.confirm_duplicate` has succeeded.
    """

    base_offset: int
    log_append_time: int
    log_start_offset: int
    required_offset: int
    unconfirmed_producer_id: int | None = None
