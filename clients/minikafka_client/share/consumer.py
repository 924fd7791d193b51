"""The share consumer's public interface. See docs/client/queues.md for what it promises.

async with ShareConsumer("localhost:9092", "jobs", group="workers") as consumer:
    async for record in consumer:
        ...
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from typing import Any, Final, Generic, Literal, Self, Unpack

from minikafka_client.admin.share_groups import ShareOffset
from minikafka_client.admin.types import ResourceType
from minikafka_client.cluster import Cluster
from minikafka_client.config import CallOptions, ClientConfig, at_least
from minikafka_client.consumer.settings import one_of, topic_names
from minikafka_client.errors import Closed
from minikafka_client.fetched import ConsumerRecord, TopicPartition
from minikafka_client.observability.metrics import Metrics
from minikafka_client.options import accepts_aliases
from minikafka_client.serialization.records import DeserializerLike, K, RecordDeserializer, V
from minikafka_client.share.batches import AcknowledgeType
from minikafka_client.share.record import ShareRecord
from minikafka_client.share.runtime import ShareRuntime
from minikafka_client.share.settings import ACKNOWLEDGEMENT_MODES, ACQUIRE_MODES, ShareSettings

_DELIVERY_LIMIT: Final = "share.delivery.count.limit"


class ShareConsumer(Generic[K, V]):
    """A worker of a share group; use it as an async context manager. Durations are in ms.

    Each record goes to one worker at a time, which accepts, releases or rejects it. With
    `acknowledgement="implicit"`, a loop accepts its record when it goes on to the next. Up to
    `max_records` are acquired at a time, and their locks are renewed for `max_hold_ms`.

    `start` sets the group's `share.auto.offset.reset`, for all its workers; without it a new
    group begins where that config says, by default with what is written after its first read.
    """

    @accepts_aliases("share consumer")
    def __init__(
        self,
        bootstrap: str | Iterable[str],
        *topics: str | Iterable[str],
        group: str = "",
        start: Literal["earliest", "latest"] | str | None = None,
        acknowledgement: Literal["implicit", "explicit"] = "implicit",
        max_records: int = 500,
        max_hold_ms: float = 300_000,
        acquire_mode: Literal["record_limit", "batch_optimized"] = "record_limit",
        key_deserializer: DeserializerLike[K] | None = None,
        value_deserializer: DeserializerLike[V] | None = None,
        fetch_max_wait_ms: int = 500,
        fetch_min_bytes: int = 1,
        fetch_max_bytes: int = 50 << 20,
        check_crcs: bool = True,
        client_rack: str | None = None,
        **options: Unpack[CallOptions],
    ) -> None:
        self._config = ClientConfig.of(bootstrap, {"client_id": "minikafka-consumer", **options})
        self._settings = ShareSettings(
            group=group,
            topics=topic_names(topics),
            start=start,
            is_implicit=one_of("acknowledgement", acknowledgement, ACKNOWLEDGEMENT_MODES),
            acquire_mode=one_of("acquire_mode", acquire_mode, ACQUIRE_MODES),
            max_records=max_records,
            max_hold_ms=max_hold_ms,
            fetch_max_wait_ms=fetch_max_wait_ms,
            fetch_min_bytes=fetch_min_bytes,
            fetch_max_bytes=fetch_max_bytes,
            check_crcs=check_crcs,
            rack=client_rack or None,
            deserializer=RecordDeserializer.of(key_deserializer, value_deserializer),
        )
        self._metrics = Metrics()
        self._runtime: ShareRuntime | None = None

    # --- start and end

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def start(self) -> None:
        """Connect, within `connect_timeout_ms`; the group is joined in the background.

        Raises ClientError; BrokerError(UNSUPPORTED_VERSION) before Kafka 4.1.
        """
        if self._runtime is None or self._runtime.cluster.closed:
            self._runtime = ShareRuntime(Cluster(self._config, self._metrics), self._settings)
            await self._runtime.start()

    def stop(self, *, drain: bool = False) -> None:
        """End every loop after its current record. Any thread may call it.

        With `drain` they first get what is acquired already, which spares it a delivery.
        """
        if self._runtime is not None:
            self._runtime.reader.stop(drain=drain)

    async def close(self, timeout_ms: float | None = None) -> None:
        """End all loops, send the acknowledgements, release all else, leave and disconnect.

        Takes at most `timeout_ms`, by default `close_timeout_ms`. A ClientError is only logged.
        """
        if self._runtime is not None and not self._runtime.cluster.closed:
            limit_ms = self._config.close_timeout_ms if timeout_ms is None else timeout_ms
            await self._runtime.close(limit_ms / 1000)

    # --- records

    def __aiter__(self) -> AsyncIterator[ShareRecord[K, V]]:
        """The records, until `stop` or `close`."""
        return self.records()

    def records(self, timeout_ms: float | None = None) -> AsyncIterator[ShareRecord[K, V]]:
        """The records, until `stop` or `close`, or until none comes for `timeout_ms`.

        The record at which a loop is left is not accepted. Raises what has failed in the
        background, and DeserializationError for a record that it releases. Unless `failure` is
        set, a new loop goes on.
        """
        return self._open.reader.records(timeout_ms)

    async def next_batch(
        self, timeout_ms: float | None = None, *, max_records: int | None = None
    ) -> list[ShareRecord[K, V]]:
        """Records that the caller must acknowledge; none after `timeout_ms` or `stop`.

        Raises as `records`, and Closed.
        """
        count = self._settings.max_records if max_records is None else max_records
        at_least("max_records", count, 1)
        return await self._open.reader.next_batch(count, timeout_ms)

    # --- acknowledgements: sent in the background; the first one of a record counts

    def accept(self, record: ConsumerRecord[Any, Any]) -> None:
        """The record is done."""
        self._open.reader.acknowledge(record, AcknowledgeType.ACCEPT)

    def release(self, record: ConsumerRecord[Any, Any]) -> None:
        """Let it be delivered again, to any worker, unless this was its last delivery."""
        self._open.reader.acknowledge(record, AcknowledgeType.RELEASE)

    def reject(self, record: ConsumerRecord[Any, Any]) -> None:
        """The record cannot be handled, and does not come again."""
        self._open.reader.acknowledge(record, AcknowledgeType.REJECT)

    async def commit(self, timeout_ms: float | None = None) -> None:
        """Wait until the acknowledgements so far are stored.

        Raises Timeout, or why one has failed since the last call; its record may come again.
        """
        runtime = self._open
        timeout_s = None if timeout_ms is None else timeout_ms / 1000
        await runtime.commit(runtime.cluster.deadline(timeout_s))

    # --- the group

    async def backlog(self, timeout_ms: float | None = None) -> dict[TopicPartition, ShareOffset]:
        """As `Admin.list_share_group_offsets` for this group. Raises BrokerError, Timeout."""
        configs, group = self._open.configs, self._settings.group
        return await configs.list_share_group_offsets(group, timeout_ms=timeout_ms)

    async def delivery_limit(self, timeout_ms: float | None = None) -> int | None:
        """How often a record is delivered at most; None before Kafka 4.3, which does not tell.

        Raises BrokerError, Timeout.
        """
        configs = await self._open.configs.describe_configs(
            ResourceType.GROUP, self._settings.group, keys=[_DELIVERY_LIMIT], timeout_ms=timeout_ms
        )
        entry = configs.get(_DELIVERY_LIMIT)
        return None if entry is None or entry.value is None else int(entry.value)

    # --- monitoring: any thread may ask

    @property
    def assignment(self) -> list[TopicPartition]:
        """The partitions that are read; other workers may read them too."""
        return [] if self._runtime is None else list(self._runtime.assignment)

    @property
    def failure(self) -> BaseException | None:
        """The error that has stopped the consumer for good, if any. Every read raises it."""
        return None if self._runtime is None else self._runtime.worker.errors.fatal

    @property
    def problem(self) -> str | None:
        """What has been failing for some seconds, and is still retried: heartbeats or fetches."""
        return None if self._runtime is None else self._runtime.worker.trouble.problem

    def metrics(self) -> dict[str, float]:
        """The current counters, gauges and latencies (ms), by name."""
        return self._metrics.snapshot()

    @property
    def _open(self) -> ShareRuntime:
        if self._runtime is None or self._runtime.cluster.closed:
            raise Closed("the consumer is closed, or not started")
        return self._runtime
