"""The result of an append (Kafka: LogAppendInfo)."""

from dataclasses import dataclass


@dataclass(slots=True)
class Appended:
    """Where an append ended up.

    `log_append_time` is -1 unless the topic stamps records itself or the batch was a duplicate
    (then the first copy's timestamp, as Kafka answers). `required_offset` is the high watermark
    that acks=all waits for.
    """

    base_offset: int
    log_append_time: int
    log_start_offset: int
    required_offset: int
