"""The share consumer's public interface. Its rules are in docs/reference/api/queues.md."""

from collections.abc import AsyncIterator, Iterable
from typing import Any, Literal, Self, Unpack

from minikafka.records.limits import CONSUMER_LIMITS
from minikafka_client.admin.share_groups import ShareOffset
from minikafka_client.checks import is_enabled
from minikafka_client.cluster import Cluster
from minikafka_client.cluster.lifetime import AsyncContext, AsyncIteration
from minikafka_client.config import CallOptions, ClientConfig, at_least
from minikafka_client.consumer.settings import batch_limits, idle_timeout_ms, one_of, topic_names
from minikafka_client.errors import Closed, ConfigError
from minikafka_client.fetched import ConsumerRecord, TopicPartition
from minikafka_client.observability.metrics import Metrics
from minikafka_client.options import accepts_aliases
from minikafka_client.serialization.records import DeserializerLike, RecordDeserializer
from minikafka_client.share.batches import AcknowledgeType
from minikafka_client.share.group_configs import DELIVERY_LIMIT
from minikafka_client.share.record import ShareRecord
from minikafka_client.share.runtime import ShareRuntime
from minikafka_client.share.settings import ACKNOWLEDGEMENT_MODES, ACQUIRE_MODES, ShareSettings


class ShareConsumer[K = bytes, V = bytes](AsyncContext, AsyncIteration):
    """A member of a share group, which reads topics as queues. Use it with `async with`.

    The broker locks each record for one member at a time. That member accepts, releases or rejects
    the record. A record whose lock expires is delivered again. Share groups need minikafka, or
    Apache Kafka 4.1 or later. Unless the group has stored a `share.isolation.level`, the consumer
    stores `read_committed`, so that no member receives aborted records.

        async with ShareConsumer("localhost:9092", "orders", group="cooks") as consumer:
            async for record in consumer:  # The loop accepts each record.
                print(record.value, record.delivery_count)

    Args:
        bootstrap: The brokers to contact first, as `"host:port"`, a comma-separated string or a
            list. A mapping of options such as `{"bootstrap.servers": ...}` is accepted too.
        *topics: The topics to read, as names or collections of names. Patterns are not supported.
        group: The id of the share group. It is required.
        start: Where the group starts in a partition that it has not read yet: `"earliest"`,
            `"latest"`, or a duration such as `"by_duration:PT1H"`. This sets the group's
            `share.auto.offset.reset` config for all members. By default the group's stored value
            applies. If it has none, the consumer stores `"earliest"`. With `"stored"`, it neither
            checks nor stores the group's start and isolation level, even if they are unsafe.
        acknowledgement: With `"implicit"`, an `async for` loop accepts a record when it moves on to
            the next. With `"explicit"`, call `accept`, `release` or `reject` for every record.
        max_records: The maximum number of records to acquire with one fetch. A loop begins with
            one, and each record that it yields adds one. Records beyond 64 MiB stay compressed
            until you read them, so `next_batch` may return fewer.
        max_hold_ms: How long the lock of an unacknowledged record keeps being renewed. The limit
            starts again when your code receives the record. 0 disables renewal.
        acquire_mode: `"record_limit"` makes `max_records` a strict limit. `"batch_optimized"` lets
            the broker exceed it to deliver whole batches (KIP-1206).
        key_deserializer: A function or `Deserializer` that converts keys. By default keys are
            bytes.
        value_deserializer: A function or `Deserializer` that converts values. By default values are
            bytes.
        consumer_timeout_ms: End an iteration when no record has arrived for this long, as in
            kafka-python. By default an iteration waits indefinitely.
        fetch_max_wait_ms: How long a broker waits for `fetch_min_bytes` before it responds.
        fetch_min_bytes: The amount of data that a broker waits for.
        fetch_max_bytes: The size limit of one response, 50 MiB by default.
        check_crcs: Whether to verify the checksum of each batch.
        max_decompressed_bytes: The size limit of one batch after decompression, 1 GiB by default.
            A batch that exceeds this limit or one of the next two causes CorruptData.
        max_decompressed_records: The most records that one batch may hold.
        max_decompressed_headers: The most headers that the records of one batch may have in total.
        client_rack: The consumer's rack, which is reported to the group's coordinator.
        **options: The connection, security and timeout options in `CallOptions`.

    Raises:
        ConfigError: The group is missing, or an option is unknown or invalid.
    """

    @accepts_aliases("share consumer")
    def __init__(
        self,
        bootstrap: str | Iterable[str],
        *topics: str | Iterable[str],
        group: str = "",
        start: Literal["earliest", "latest", "stored"] | str | None = None,
        acknowledgement: Literal["implicit", "explicit"] = "implicit",
        max_records: int = 500,
        max_hold_ms: float = 300_000,
        acquire_mode: Literal["record_limit", "batch_optimized"] = "record_limit",
        key_deserializer: DeserializerLike[K] | None = None,
        value_deserializer: DeserializerLike[V] | None = None,
        consumer_timeout_ms: float | None = None,
        fetch_max_wait_ms: int = 500,
        fetch_min_bytes: int = 1,
        fetch_max_bytes: int = 50 << 20,
        check_crcs: bool = True,
        max_decompressed_bytes: int = CONSUMER_LIMITS.bytes,
        max_decompressed_records: int = CONSUMER_LIMITS.records,
        max_decompressed_headers: int = CONSUMER_LIMITS.headers,
        client_rack: str | None = None,
        **options: Unpack[CallOptions],
    ) -> None:
        self._config = ClientConfig.of(bootstrap, {"client_id": "minikafka-consumer", **options})
        self._settings = ShareSettings(
            group=group,
            topics=topic_names(topics),
            consumer_timeout_ms=idle_timeout_ms(consumer_timeout_ms),
            start=start,
            is_implicit=one_of("acknowledgement", acknowledgement, ACKNOWLEDGEMENT_MODES),
            acquire_mode=one_of("acquire_mode", acquire_mode, ACQUIRE_MODES),
            max_records=max_records,
            max_hold_ms=max_hold_ms,
            fetch_max_wait_ms=fetch_max_wait_ms,
            fetch_min_bytes=fetch_min_bytes,
            fetch_max_bytes=fetch_max_bytes,
            check_crcs=is_enabled(check_crcs),
            batch_limits=batch_limits(
                max_decompressed_bytes, max_decompressed_records, max_decompressed_headers
            ),
            rack=client_rack or None,
            deserializer=RecordDeserializer.of(key_deserializer, value_deserializer),
        )
        self._metrics = Metrics()
        self._runtime: ShareRuntime | None = None

    # --- lifecycle

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def start(self) -> None:
        """Connect and start joining the group in the background. Do nothing if already running.

        Raises:
            Timeout: The consumer could not start within `connect_timeout_ms`.
            AuthenticationError: The TLS handshake or SASL authentication failed.
            BrokerError: The broker is older than Kafka 4.1 (`UNSUPPORTED_VERSION`), or it refused
                to store the `start` option or to replace an unsafe default of the group.
            ConfigError: Storing `"earliest"` could run jobs that the group has skipped, so you must
                choose `start`.
        """
        if self._runtime is None or self._runtime.cluster.closed:
            self._runtime = ShareRuntime(Cluster(self._config, self._metrics), self._settings)
            await self._runtime.start()

    def stop(self, *, drain: bool = False) -> None:
        """Make every `async for` loop exit after its current record. This method is thread-safe.

        The consumer leaves its group at once, so that other members take over its partitions. It
        can still acknowledge its records, and keeps renewing their locks.

        Args:
            drain: Whether the loops first receive the records that are already acquired. Otherwise
                `close` releases those records, which uses up one of their deliveries. After the
                last one, the broker archives a record although no worker has seen it.
        """
        if self._runtime is not None:
            self._runtime.stop(drain=drain)

    async def close(self, timeout_ms: float | None = None) -> None:
        """Stop iterating, send pending acknowledgements, leave the group and disconnect.

        Records that are not acknowledged are released. A warning names the unread ones for which
        this may have been the last delivery. A ClientError in these steps is only logged.

        Args:
            timeout_ms: The time limit for closing. Defaults to `close_timeout_ms`.
        """
        if self._runtime is not None and not self._runtime.cluster.closed:
            limit_ms = self._config.close_timeout_ms if timeout_ms is None else timeout_ms
            await self._runtime.close(limit_ms / 1000)

    # --- records

    def __aiter__(self) -> AsyncIterator[ShareRecord[K, V]]:
        """Iterate over the acquired records until `stop` or `close` is called, like `records()`."""
        return self.records()

    def records(self, timeout_ms: float | None = None) -> AsyncIterator[ShareRecord[K, V]]:
        """Iterate over the records until `stop` or `close` is called.

        If a loop exits by `break` or an exception, its current record is not accepted implicitly.
        Errors are raised by the iteration. Unless `failure` is set, you can start a new loop after
        an error.

        Args:
            timeout_ms: End the iteration when no record has arrived for this long. Defaults to
                `consumer_timeout_ms`. The time that a consumer needs to join its group does not
                count, up to `api_timeout_ms`.

        Returns:
            An async iterator of records.

        Raises:
            DeserializationError: A record is unreadable. The record has been released.
            Closed: The consumer is closed or has not been started.
            ClientError: A background task failed, for example a fetch or a heartbeat.
        """
        if timeout_ms is None:
            timeout_ms = self._settings.consumer_timeout_ms
        return self._open.reader.records(timeout_ms)

    async def next_batch(
        self, timeout_ms: float | None = None, *, max_records: int | None = None
    ) -> list[ShareRecord[K, V]]:
        """Wait for records and return those that are available.

        You must acknowledge each of these records, even with implicit acknowledgement.

        Args:
            timeout_ms: How long to wait. By default the call waits indefinitely.
            max_records: The maximum number of records to return. Defaults to the consumer's
                `max_records`.

        Returns:
            The records, or an empty list after the timeout or after `stop`.

        Raises:
            ClientError: See `records`.
        """
        count = self._settings.max_records if max_records is None else max_records
        at_least("max_records", count, 1)
        return await self._open.reader.next_batch(count, timeout_ms)

    # --- subscription

    @property
    def subscription(self) -> list[str]:
        """The subscribed topics."""
        return sorted(self._settings.topics)

    async def subscribe(
        self, *topics: str | Iterable[str], timeout_ms: float | None = None
    ) -> None:
        """Replace the subscription. If the call fails, the old subscription remains.

        Records that you have received can still be acknowledged. Other acquired records of removed
        topics are released, which uses up one of their deliveries.

        Args:
            *topics: The topics to read, as names or collections of names.
            timeout_ms: The time limit for looking up the topics. Defaults to `api_timeout_ms`.

        Raises:
            ConfigError: No topic is given.
            Timeout: The call did not finish within `timeout_ms`.
        """
        if not (names := topic_names(topics)):
            raise ConfigError("subscribe() needs topics; see also unsubscribe()")
        limit_ms = self._config.api_timeout_ms if timeout_ms is None else timeout_ms
        await self._open.cluster.refresh(names, limit_ms / 1000)
        self._settings = self._open.subscribe(names)

    async def unsubscribe(self, timeout_ms: float | None = None) -> None:
        """Remove all topics as `subscribe` does, start leaving the group, and call `commit`.

        Args:
            timeout_ms: The time limit for the commit. Defaults to `api_timeout_ms`.

        Raises:
            ClientError: See `commit`. The consumer is unsubscribed nevertheless.
        """
        self._settings = self._open.subscribe(())
        await self.commit(timeout_ms)

    # --- acknowledgements

    def accept(self, record: ConsumerRecord[Any, Any]) -> None:
        """Acknowledge a record as processed, so that it is not delivered again.

        Acknowledgements are sent in the background. Call `commit` to wait for them. Only the first
        acknowledgement of a record counts, and only for the delivery that `record` came from.

        Args:
            record: A record that this consumer has returned.

        Raises:
            Closed: The consumer is closed or has not been started.
        """
        self._open.reader.acknowledge(record, AcknowledgeType.ACCEPT)

    def release(self, record: ConsumerRecord[Any, Any]) -> None:
        """Give a record back, so that it is delivered again to any member of the group.

        A record that has reached the group's delivery limit is archived instead. Only the first
        acknowledgement of a record counts.

        Args:
            record: A record that this consumer has returned.

        Raises:
            Closed: The consumer is closed or has not been started.
        """
        self._open.reader.acknowledge(record, AcknowledgeType.RELEASE)

    def reject(self, record: ConsumerRecord[Any, Any]) -> None:
        """Acknowledge a record as unprocessable, so that it is never delivered again.

        Only the first acknowledgement of a record counts.

        Args:
            record: A record that this consumer has returned.

        Raises:
            Closed: The consumer is closed or has not been started.
        """
        self._open.reader.acknowledge(record, AcknowledgeType.REJECT)

    async def commit(self, timeout_ms: float | None = None) -> None:
        """Send all pending acknowledgements and wait until the brokers have stored them.

        Args:
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Raises:
            Timeout: The call did not finish within `timeout_ms`.
            ClientError: An acknowledgement has failed since the previous call, for example because
                its lock had expired. That record may be delivered again.
        """
        runtime = self._open
        timeout_s = None if timeout_ms is None else timeout_ms / 1000
        await runtime.commit(runtime.cluster.deadline(timeout_s))

    # --- the group

    async def backlog(self, timeout_ms: float | None = None) -> dict[TopicPartition, ShareOffset]:
        """Fetch the start offsets and the lag of this consumer's group.

        Args:
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            The start offset and the lag by partition, as from `Admin.list_share_group_offsets`.

        Raises:
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """
        configs, group = self._open.worker.configs, self._settings.group
        return await configs.list_share_group_offsets(group, timeout_ms=timeout_ms)

    async def delivery_limit(self, timeout_ms: float | None = None) -> int | None:
        """Fetch the maximum number of times that the group delivers a record.

        Args:
            timeout_ms: The time limit for the call, including retries. Defaults to
                `api_timeout_ms`.

        Returns:
            The group's `share.delivery.count.limit`, or None for brokers before Kafka 4.3, which do
            not report it.

        Raises:
            BrokerError: The broker rejected the request.
            Timeout: The call did not finish within `timeout_ms`.
        """
        runtime = self._open
        deadline = runtime.cluster.deadline(None if timeout_ms is None else timeout_ms / 1000)
        limit = (await runtime.worker.configs.read([DELIVERY_LIMIT], deadline)).get(DELIVERY_LIMIT)
        return None if limit is None else int(limit)

    # --- thread-safe monitoring

    @property
    def assignment(self) -> list[TopicPartition]:
        """The partitions that this consumer reads. Other members may read them too."""
        return [] if self._runtime is None else list(self._runtime.assignment)

    @property
    def failure(self) -> BaseException | None:
        """The error that has permanently stopped the consumer, or None if there is no such error.

        Once the error is set, every attempt to read records raises it.
        """
        return None if self._runtime is None else self._runtime.worker.errors.fatal

    @property
    def problem(self) -> str | None:
        """A message if a subscribed topic does not exist or requests have been failing for several
        seconds, and None otherwise.
        """
        return None if self._runtime is None else self._runtime.worker.trouble.problem

    def metrics(self) -> dict[str, float]:
        """Return the consumer's metrics by name, with latencies in milliseconds."""
        return self._metrics.snapshot()

    @property
    def _open(self) -> ShareRuntime:
        if self._runtime is None or self._runtime.cluster.closed:
            raise Closed("the consumer is closed or has not been started")
        return self._runtime
