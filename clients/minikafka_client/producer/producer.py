"""The producer's public interface.

    async with Producer("localhost:9092") as producer:
        metadata = await producer.send("orders", b"...", key=b"42")
        producer.post("clicks", b"...")

See docs/client/producing.md and docs/client/transactions.md.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from contextlib import nullcontext
from typing import TYPE_CHECKING, Any, Generic, Literal, Self, Unpack

from minikafka_client.cluster import Cluster
from minikafka_client.config import ClientConfig, ConnectionOptions
from minikafka_client.errors import Closed
from minikafka_client.fetched import TopicPartition
from minikafka_client.observability.metrics import Metrics
from minikafka_client.options import accepts_aliases
from minikafka_client.producer.bulk_send import BulkSend
from minikafka_client.producer.config import ACKS_ALL, ProducerConfig
from minikafka_client.producer.delivery import Delivery
from minikafka_client.producer.incomplete_batches import FailureHook
from minikafka_client.producer.partitioner import Partitioner
from minikafka_client.producer.pipeline import Pipeline
from minikafka_client.producer.record import HeadersLike, SentBatch
from minikafka_client.producer.spans import TracedSends
from minikafka_client.producer.transaction import Transaction
from minikafka_client.serialization.records import K, RecordSerializer, SerializerLike, V

if TYPE_CHECKING:  # a program that only produces need not load it
    from minikafka_client.consumer import Consumer


class Producer(Generic[K, V]):
    """A producer for any number of topics and tasks; use it as an async context manager.

    By default it is idempotent and waits for all in-sync replicas. Keys and values are bytes unless
    serializers are given. `batch_bytes` bounds a batch before compression (by default 64 KiB, more
    for a partition with a backlog), `buffer_bytes` all that is not acknowledged yet. Records that
    fail are passed to `on_failure(topic, partition, record_count, error)`, or else logged. A
    `timeout_ms` defaults to `delivery_timeout_ms`.
    """

    @accepts_aliases("producer")
    def __init__(
        self,
        bootstrap: str | Iterable[str],
        *,
        acks: Literal["all", 0, 1, -1] = "all",
        enable_idempotence: bool | None = None,
        linger_ms: float = 0,
        batch_bytes: int | None = None,
        buffer_bytes: int = 32 << 20,
        max_request_bytes: int | None = None,
        compression: Literal["gzip", "snappy", "lz4", "zstd"] | None = None,
        max_in_flight: int = 5,
        delivery_timeout_ms: float = 120_000,
        transactional_id: str | None = None,
        transaction_timeout_ms: float = 60_000,
        key_serializer: SerializerLike[K] | None = None,
        value_serializer: SerializerLike[V] | None = None,
        partitioner: Partitioner | None = None,
        on_failure: FailureHook | None = None,
        **options: Unpack[ConnectionOptions],
    ) -> None:
        self._producer_config = ProducerConfig(
            acks=ACKS_ALL if acks == "all" else acks,
            enable_idempotence=enable_idempotence,
            linger_ms=linger_ms,
            batch_bytes=batch_bytes,
            buffer_bytes=buffer_bytes,
            max_request_bytes=max_request_bytes,
            compression=compression,
            max_in_flight=max_in_flight,
            delivery_timeout_ms=delivery_timeout_ms,
            transactional_id=transactional_id,
            transaction_timeout_ms=transaction_timeout_ms,
            partitioner=partitioner,
            on_failure=on_failure,
        )
        defaults = {"client_id": "minikafka-producer", "api_timeout_ms": delivery_timeout_ms}
        self._config = ClientConfig.of(bootstrap, {**defaults, **options})
        self._serializer = RecordSerializer.of(key_serializer, value_serializer)
        tracer = self._config.tracer
        self._traced = None if tracer is None else TracedSends(tracer, self._config)
        self._metrics = Metrics()
        self._starting = asyncio.Lock()
        self._pipeline: Pipeline | None = None

    # --- life

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def start(self) -> None:
        """Connect and obtain a producer id within `connect_timeout_ms`; harmless if started.

        With a `transactional_id`, this fences earlier producers with that id and aborts their open
        transaction. Raises NotConnected, Timeout, AuthenticationError, BrokerError.
        """
        async with self._starting:
            if self._pipeline is not None and self._pipeline.is_open:
                return
            cluster = Cluster(self._config, self._metrics)
            self._pipeline = Pipeline(cluster, self._producer_config, self._serializer)
            await self._pipeline.start()

    async def close(self, timeout_ms: float | None = None) -> None:
        """Deliver for at most `timeout_ms` (`close_timeout_ms`), fail the rest, and disconnect.

        An open transaction is aborted.
        """
        if self._pipeline is not None:
            limit_ms = self._config.close_timeout_ms if timeout_ms is None else timeout_ms
            await self._pipeline.close(self._pipeline.deadline(limit_ms))

    def _open(self) -> Pipeline:
        if self._pipeline is None:
            raise Closed("the producer is not started: use `async with` or `await start()`")
        if not self._pipeline.is_open:
            raise Closed("the producer is closed")
        return self._pipeline

    # --- records

    def send(
        self,
        topic: str,
        value: V | None,
        *,
        key: K | None = None,
        headers: HeadersLike = (),
        partition: int | None = None,
        timestamp_ms: int | None = None,
    ) -> Delivery:
        """Queue a record without waiting; await the handle for its RecordMetadata, or drop it.

        The key selects the partition unless `partition` is given. Value None is a tombstone. The
        timestamp defaults to now. Raises BufferFull (await `ready()`), Closed, TransactionError,
        and for a malformed record TypeError, ValueError or SerializationError.
        """
        pipeline = self._pipeline or self._open()
        if self._traced is not None:
            return self._traced.send(pipeline, topic, key, value, headers, partition, timestamp_ms)
        return pipeline.accept(topic, key, value, headers, partition, timestamp_ms)

    def post(
        self,
        topic: str,
        value: V | None,
        *,
        key: K | None = None,
        headers: HeadersLike = (),
        partition: int | None = None,
        timestamp_ms: int | None = None,
    ) -> None:
        """As `send`, without a handle: rely on `flush` and `on_failure`."""
        self.send(
            topic, value, key=key, headers=headers, partition=partition, timestamp_ms=timestamp_ms
        )

    async def send_many(
        self,
        topic: str,
        values: Sequence[V | None],
        *,
        keys: Sequence[K | None] | None = None,
        headers: HeadersLike = (),
        partition: int | None = None,
        timeout_ms: float | None = None,
    ) -> list[SentBatch]:
        """Send many records, waiting for buffer space as needed, and return where they went.

        `keys` has one key for each value; `headers` go on every record. The result is in the order
        of `values`; with keys, that holds for each partition. Raises what `send` and awaiting it
        raise, at the first failure; other records may have been written.
        """
        pipeline = self._open()
        tracing = self._traced and self._traced.send_many(topic, values, headers)
        with tracing or nullcontext(headers) as traced_headers:
            call = BulkSend(pipeline, topic, partition, traced_headers)
            return await call.run(keys, values, pipeline.deadline(timeout_ms))

    async def ready(self, timeout_ms: float | None = None) -> None:
        """Pace a loop that sends without awaiting; cheap enough to call for every record.

        Waits until half of the buffer is free, and lets the event loop run if the caller has held
        it for a while. Raises BufferFull at the timeout, Closed.
        """
        await self._open().ready(timeout_ms)

    async def flush(self, timeout_ms: float | None = None) -> None:
        """Wait until every record sent so far is acknowledged or reported as failed.

        Raises Timeout, Closed.
        """
        pipeline = self._open()
        await pipeline.flush(pipeline.deadline(timeout_ms))

    async def partitions(self, topic: str, timeout_ms: float | None = None) -> list[int]:
        """Ask for the partitions of a topic, which the broker may create. Raises Timeout."""
        pipeline = self._open()
        return await pipeline.pending.list_partitions(topic, pipeline.deadline(timeout_ms))

    def metrics(self) -> dict[str, float]:
        """Counters, gauges and latencies (ms) by name."""
        return self._metrics.snapshot()

    # --- transactions

    def transaction(
        self, consumer: Consumer[Any, Any] | None = None, *, timeout_ms: float | None = None
    ) -> Transaction:
        """An async context manager: what is sent inside is committed together or not at all.

        With a `consumer`, its progress is part of the transaction, and it is rewound unless the
        commit succeeds. `timeout_ms` bounds entering and leaving, which raise as
        `begin_transaction` and `commit_transaction` do. An exception of the application aborts the
        transaction and propagates.
        """
        return Transaction(self._open(), consumer, timeout_ms)

    async def send_offsets(
        self,
        consumer: Consumer[Any, Any],
        offsets: Mapping[TopicPartition, int] | None = None,
        *,
        timeout_ms: float | None = None,
    ) -> None:
        """Commit the group's offsets with the open transaction (KIP-447).

        By default they cover all records that the consumer has returned. Raises BrokerError (as
        when the consumer has lost a partition), Timeout or TransactionError; the transaction can
        then only be aborted.
        """
        pipeline = self._open()
        await pipeline.send_offsets(consumer, offsets, pipeline.deadline(timeout_ms))

    async def begin_transaction(self, timeout_ms: float | None = None) -> None:
        """Open a transaction, once another task's or an unconfirmed one has ended.

        Raises ProducerFenced, Timeout, and TransactionStateError if this task has one open.
        """
        pipeline = self._open()
        await pipeline.require_transactions().begin(pipeline.deadline(timeout_ms))

    async def commit_transaction(self, timeout_ms: float | None = None) -> None:
        """Flush and commit. Called again, it reports the outcome of the same transaction.

        Raises TransactionAborted (not committed; the producer is usable), ProducerFenced (not
        committed; close the producer) or TransactionOutcomeUnknown (the commit goes on).
        """
        pipeline = self._open()
        await pipeline.commit_transaction(pipeline.deadline(timeout_ms))

    async def abort_transaction(self, timeout_ms: float | None = None) -> None:
        """Abort the open transaction, if any; its incomplete records fail with TransactionAborted.

        Raises Timeout (the abort goes on), ProducerFenced, and TransactionStateError while a commit
        is unconfirmed.
        """
        pipeline = self._open()
        await pipeline.require_transactions().abort(pipeline.deadline(timeout_ms))
