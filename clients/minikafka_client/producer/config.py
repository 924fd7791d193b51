"""The options that are specific to the producer, and their validation."""

from dataclasses import dataclass
from typing import Final, get_args

from minikafka.records.compression import CODEC_NAMES, Codec, compress
from minikafka_client.callbacks import check_hook
from minikafka_client.config import at_least
from minikafka_client.errors import ConfigError
from minikafka_client.producer.incomplete_batches import FailureHook
from minikafka_client.producer.partitioner import Partitioner, PartitionerName

ACKS_ALL: Final = -1
_BATCH_BYTES: Final = 64 * 1024
_BACKLOG_BATCH_BYTES: Final = 512 * 1024
_REQUEST_OVERHEAD_BYTES: Final = 512
"""The number of bytes reserved for the header and the name fields of a Produce request that
contains one batch. If the request is still too large, the sender splits the batch.
"""
_DEDUPLICATED_BATCHES: Final = 5
"""A broker detects duplicates only among this many of a producer's latest batches."""


@dataclass(frozen=True, kw_only=True)
class ProducerConfig:
    """The validated options that `Producer` documents. An invalid value raises ConfigError."""

    acks: int
    enable_idempotence: bool | None
    linger_ms: float
    batch_bytes: int | None
    buffer_bytes: int
    max_request_bytes: int | None
    compression: str | None
    max_in_flight: int
    delivery_timeout_ms: float
    transactional_id: str | None
    transaction_timeout_ms: float
    partitioner: Partitioner | PartitionerName | None
    on_failure: FailureHook | None

    def __post_init__(self) -> None:
        if self.acks not in (ACKS_ALL, 0, 1) or not isinstance(self.acks, int):
            raise ConfigError(f"acks is {self.acks!r}, but must be 'all', 0 or 1")
        at_least("linger_ms", self.linger_ms, 0)
        if self.batch_bytes is not None:
            at_least("batch_bytes", self.batch_bytes, 1)
        if self.max_request_bytes is not None:
            at_least("max_request_bytes", self.max_request_bytes, 1)
        at_least("buffer_bytes", self.buffer_bytes, 1)
        at_least("max_in_flight", self.max_in_flight, 1)
        at_least("delivery_timeout_ms", self.delivery_timeout_ms, 1)
        at_least("transaction_timeout_ms", self.transaction_timeout_ms, 1)
        if callable(self.partitioner):
            check_hook(self.partitioner)
        elif self.partitioner not in (None, *(names := get_args(PartitionerName.__value__))):
            raise ConfigError(
                f"partitioner is {self.partitioner!r}, but must be a function or one of {names}"
            )
        if self.on_failure is not None and not callable(self.on_failure):
            raise ConfigError(f"on_failure is {self.on_failure!r}, but must be a function")
        check_hook(self.on_failure)
        self._check_guarantees()
        self._check_compression()

    @property
    def idempotent(self) -> bool:
        """Whether idempotence is on. By default it is on whenever `acks` is "all" (KIP-679)."""
        return self.acks == ACKS_ALL if self.enable_idempotence is None else self.enable_idempotence

    @property
    def codec(self) -> Codec:
        return CODEC_NAMES[self.compression or "none"]

    @property
    def linger_s(self) -> float:
        """The linger time in seconds, capped so that a batch cannot expire before it is sent."""
        return min(self.linger_ms, self.delivery_timeout_ms / 2) / 1000

    def batch_limit_bytes(self, batches_ahead: int) -> int:
        """Return the size limit of a new batch.

        `batches_ahead` is the number of earlier batches of the partition that are not complete yet.
        Small batches spread a burst of records over the partitions. With a backlog, the cost per
        request matters more, so the batches grow. See bench/sdk/produce.py.
        """
        limit = self.batch_bytes
        if limit is None:
            grown = min(_BATCH_BYTES << 2 * min(batches_ahead, 2), _BACKLOG_BATCH_BYTES)
            limit = max(_BATCH_BYTES, min(grown, self.buffer_bytes // 16))
        if self.max_request_bytes is None:
            return limit
        return min(limit, max(1, self.max_request_bytes - _REQUEST_OVERHEAD_BYTES))

    def _check_guarantees(self) -> None:
        deduplicated = self.acks == ACKS_ALL and self.max_in_flight <= _DEDUPLICATED_BATCHES
        if self.idempotent and not deduplicated:
            raise ConfigError("idempotence needs acks='all' and max_in_flight of at most 5")
        name: object = self.transactional_id
        if name is None:
            return
        if not isinstance(name, str) or not name:
            raise ConfigError(f"transactional_id is {name!r}, but must be a non-empty string")
        if not self.idempotent:
            raise ConfigError("transactional_id needs idempotence and acks='all'")

    def _check_compression(self) -> None:
        if self.compression is not None and self.compression not in CODEC_NAMES:
            raise ConfigError(
                f"no codec is named {self.compression!r}: use gzip, snappy, lz4 or zstd"
            )
        compress(self.codec, b"")  # This imports the codec before a batch has to wait for it.
