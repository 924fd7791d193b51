"""The share consumer's validated options. Durations are in milliseconds."""

from dataclasses import dataclass
from typing import Final, Protocol

from minikafka.records.limits import BatchLimits
from minikafka_client.config import at_least
from minikafka_client.errors import ConfigError
from minikafka_client.serialization.records import RecordDeserializer

ACKNOWLEDGEMENT_MODES: Final = {"implicit": True, "explicit": False}
"""For each value of the `acknowledgement` option, whether an `async for` loop accepts a record
automatically when it moves on to the next record.
"""
ACQUIRE_MODES: Final = {"batch_optimized": 0, "record_limit": 1}
"""The protocol value of each acquire mode (KIP-1206)."""
_STARTS: Final = (None, "earliest", "latest", "stored")


class DeliveryPolicy(Protocol):
    """How a `ShareService` wants its records to be acquired.

    A consumer with such a policy returns unreadable records too. Its first fetch after a pause asks
    for one record, which may come from a crashed worker.
    """

    @property
    def fetches_singly(self) -> bool:
        """Whether each fetch should acquire only one record."""

    @property
    def reserved_delivery(self) -> float:
        """The delivery count at which a record is returned even if an earlier delivery is held."""


@dataclass(frozen=True, kw_only=True)
class ShareSettings:
    """The options that `ShareConsumer` documents. An invalid value raises ConfigError."""

    group: str
    topics: tuple[str, ...]
    start: str | None
    consumer_timeout_ms: float | None
    is_implicit: bool
    acquire_mode: int
    max_records: int
    max_hold_ms: float
    fetch_max_wait_ms: int
    fetch_min_bytes: int
    fetch_max_bytes: int
    check_crcs: bool
    batch_limits: BatchLimits
    rack: str | None
    deserializer: RecordDeserializer | None
    policy: DeliveryPolicy | None = None

    def __post_init__(self) -> None:
        group: object = self.group
        if not (group and isinstance(group, str)):
            raise ConfigError("a share consumer needs a group")
        start = self.start
        if start not in _STARTS and not str(start).startswith("by_duration:"):
            raise ConfigError(
                f"start is {start!r}: use 'earliest', 'latest', 'by_duration:PT1H' or 'stored'"
            )
        at_least("max_records", self.max_records, 1)
        at_least("max_hold_ms", self.max_hold_ms, 0)
        at_least("fetch_max_wait_ms", self.fetch_max_wait_ms, 0)
        at_least("fetch_min_bytes", self.fetch_min_bytes, 0)
        at_least("fetch_max_bytes", self.fetch_max_bytes, 1)
