"""The producer for synchronous programs."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from typing import Any, Generic, Literal, Unpack

from minikafka_client.blocking.client import BlockingClient, forward, options_for
from minikafka_client.blocking.consumer import Consumer
from minikafka_client.blocking.outbox import Outbox
from minikafka_client.config import ConnectionOptions, at_least
from minikafka_client.errors import ConfigError
from minikafka_client.fetched import TopicPartition
from minikafka_client.options import accepts_aliases
from minikafka_client.producer import Producer as AsyncProducer
from minikafka_client.producer import RecordMetadata
from minikafka_client.producer.incomplete_batches import FailureHook
from minikafka_client.producer.partitioner import Partitioner, PartitionerName
from minikafka_client.producer.record import HeadersLike, SentBatch
from minikafka_client.serialization.records import K, SerializerLike, V


class Producer(BlockingClient[Outbox], Generic[K, V]):
    """A blocking `minikafka_client.Producer`, with the same options.

    Threads may share it. It connects on first use, and again in a forked child, so it can be
    created at import. It is closed, and thus flushed, when the process exits normally.

    Serializers run in the calling thread. `partitioner` and `on_failure` run in the clients'
    background thread and must not block.

    Args:
        max_block_ms: How long `send`, `post` and `submit` wait for buffer space or for a schema.

    Raises:
        ConfigError: An option is unknown or invalid.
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
        partitioner: Partitioner | PartitionerName | None = None,
        on_failure: FailureHook | None = None,
        max_block_ms: float = 60_000,
        **options: Unpack[ConnectionOptions],
    ) -> None:
        chosen = options_for(AsyncProducer, locals())
        at_least("max_block_ms", max_block_ms, 0)
        super().__init__(
            lambda: Outbox(AsyncProducer(bootstrap, **chosen), max_block_ms),
            None if transactional_id is None else "transactional producer",
        )

    def close(self, timeout_ms: float | None = None) -> None:
        """Deliver the pending records and disconnect. The rest are passed to `on_failure`.

        Args:
            timeout_ms: The time limit for closing. Defaults to `close_timeout_ms`.
        """
        self._latest.close(timeout_ms)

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
        """Queue a record without waiting for its delivery. Failures are passed to `on_failure`.

        Args:
            topic: The name of the topic.
            value: The record's value. None writes a tombstone.
            key: The record's key. By default, records with the same key go to the same partition.
            headers: The headers, as `(name, bytes)` pairs or as a mapping.
            partition: The partition number. By default the partitioner chooses it.
            timestamp_ms: The record's timestamp in milliseconds since the epoch, by default now.

        Raises:
            BufferFull: The buffer stayed full for `max_block_ms`.
            TypeError: An argument has the wrong type, such as a `str` value without a serializer.
            ValueError: An argument is invalid, such as a negative partition number.
            SerializationError: A serializer failed.
            TransactionError: The producer is transactional and has no usable open transaction.
            Closed: The producer is closed.
        """
        self._driver.put(topic, key, value, headers, partition, timestamp_ms)

    def send(
        self,
        topic: str,
        value: V | None,
        *,
        key: K | None = None,
        headers: HeadersLike = (),
        partition: int | None = None,
        timestamp_ms: int | None = None,
    ) -> RecordMetadata:
        """Queue a record like `post`, and wait until the broker has acknowledged it.

        Returns:
            The record's partition, offset and timestamp.

        Raises:
            Exception: An error of `post`, or the ClientError with which the delivery failed.
        """
        outbox = self._driver
        outbox.process.thread.check_may_block()
        return outbox.submit(topic, key, value, headers, partition, timestamp_ms).result()

    def submit(
        self,
        topic: str,
        value: V | None,
        *,
        key: K | None = None,
        headers: HeadersLike = (),
        partition: int | None = None,
        timestamp_ms: int | None = None,
    ) -> Future[RecordMetadata]:
        """Queue a record like `post`, and return a `concurrent.futures.Future` for its result.

        The future's callbacks run in the clients' background thread and must not block.
        """
        return self._driver.submit(topic, key, value, headers, partition, timestamp_ms)

    def send_many(
        self,
        topic: str,
        values: Sequence[V | None],
        *,
        keys: Sequence[K | None] | None = None,
        headers: HeadersLike = (),
        partition: int | None = None,
        timeout_ms: float | None = None,
    ) -> list[SentBatch]:
        """Send many records and wait for all of them, like the asyncio producer's method."""
        outbox = self._driver
        if isinstance(values, str | bytes):
            raise TypeError("values must be a sequence of values: use send() for one record")
        outbox.prepare(topic)
        # Iterating may run the application's code, such as a database query, so it happens here.
        raw_values: list[Any] = list(values)
        raw_keys: list[Any] | None = None if keys is None else list(keys)
        if (serializer := outbox.serializer) is not None:
            raw_values = [serializer.serialize(topic, None, each)[1] for each in raw_values]
            raw_keys = raw_keys and [
                serializer.serialize(topic, each, None)[0] for each in raw_keys
            ]
        send = partial(outbox.client.send_many, topic, raw_values, keys=raw_keys, headers=headers)
        return list(outbox.call(partial(send, partition=partition, timeout_ms=timeout_ms)))

    ready = forward(AsyncProducer.ready)
    flush = forward(AsyncProducer.flush)
    partitions = forward(AsyncProducer.partitions)

    @contextmanager
    def transaction(
        self, consumer: Consumer[Any, Any] | None = None, *, timeout_ms: float | None = None
    ) -> Iterator[None]:
        """Run a `with` block as one transaction, which is aborted if the block raises.

        The transactions of different threads take turns.

        Args:
            consumer: A consumer whose offsets are committed with the transaction. It is rewound to
                its committed offsets unless the commit succeeds.
            timeout_ms: The time limit for entering the block, and again for leaving it.

        Raises:
            ClientError: The errors of `begin_transaction` and `commit_transaction`.
        """
        reader = None if consumer is None else _started(consumer)
        create = partial(self._driver.client.transaction, reader, timeout_ms=timeout_ms)
        transaction = self._driver.call(create)
        self._call_for(consumer, transaction.__aenter__)
        try:
            yield
        except BaseException as error:
            if not self._latest.process.is_inherited:
                self._call_for(consumer, partial(transaction.__aexit__, type(error), error, None))
            raise
        self._call_for(consumer, partial(transaction.__aexit__, None, None, None))

    def send_offsets(
        self,
        consumer: Consumer[Any, Any],
        offsets: Mapping[TopicPartition, int] | None = None,
        *,
        timeout_ms: float | None = None,
    ) -> None:
        """Add a consumer's offsets to the open transaction, like the asyncio producer's method."""
        send = self._driver.client.send_offsets
        self._call_for(consumer, partial(send, _started(consumer), offsets, timeout_ms=timeout_ms))

    def begin_transaction(self, timeout_ms: float | None = None) -> None:
        """Begin a transaction for the calling thread, like the asyncio producer's method."""
        outbox = self._driver
        outbox.call_as_thread(partial(outbox.client.begin_transaction, timeout_ms))

    def commit_transaction(self, timeout_ms: float | None = None) -> None:
        """Flush and commit the open transaction, like the asyncio producer's method."""
        outbox = self._driver
        outbox.call_as_thread(partial(outbox.client.commit_transaction, timeout_ms))

    def abort_transaction(self, timeout_ms: float | None = None) -> None:
        """Abort the open transaction, if any, like the asyncio producer's method."""
        outbox = self._driver
        outbox.call_as_thread(partial(outbox.client.abort_transaction, timeout_ms))

    def _call_for(self, consumer: Consumer[Any, Any] | None, step: Callable[[], object]) -> None:
        """Take a step of a transaction while the consumer's positions are up to date."""

        def call() -> object:
            if consumer is not None:
                consumer._driver.synchronize_fully()
            return step()

        self._driver.call_as_thread(call)


def _started(consumer: object) -> Any:
    """Return the asyncio consumer behind a blocking one, starting it if it has not been used."""
    if not isinstance(consumer, Consumer):
        raise ConfigError("a blocking producer needs a consumer from minikafka_client.blocking")
    driver = consumer._driver
    if not (driver.is_started or driver.is_closed):
        consumer.start()
    return driver.client
