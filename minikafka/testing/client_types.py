"""Type annotations for the SDK's clients in synchronous tests, where calls need no `await`.

A synchronous test writes `kafka_producer: BlockingProducer`. An async test annotates the same
fixture as `Producer`. At run time the object is a `ClientProxy` in both cases.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar, cast

from minikafka.testing.timing import Duration
from minikafka_client import (
    Admin,
    Consumer,
    ConsumerRecord,
    FetchedBatch,
    HeadersLike,
    Producer,
    RecordMetadata,
    SentBatch,
    ShareConsumer,
    ShareRecord,
    TopicPartition,
)
from minikafka_client.serialization.records import K, V

P = ParamSpec("P")
T = TypeVar("T")


def _blocking(
    method: Callable[Concatenate[Any, P], Awaitable[T]],
) -> Callable[Concatenate[Any, P], T]:
    return cast("Callable[Concatenate[Any, P], T]", method)


def _plain(method: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[Any, P], T]:
    return method


class BlockingProducer(ABC, Generic[K, V]):
    """The type of the SDK's `Producer` in a synchronous test.

    The methods have the same parameters, results and exceptions as those of `Producer`, but they
    block instead of being awaited. `send` returns when the broker has acknowledged the record.
    """

    start = _blocking(Producer.start)
    close = _blocking(Producer.close)
    ready = _blocking(Producer.ready)
    flush = _blocking(Producer.flush)
    partitions = _blocking(Producer.partitions)
    metrics = _plain(Producer.metrics)
    begin_transaction = _blocking(Producer.begin_transaction)
    commit_transaction = _blocking(Producer.commit_transaction)
    abort_transaction = _blocking(Producer.abort_transaction)

    @abstractmethod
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
        """Send one record and wait until the broker has acknowledged it.

        Args:
            topic: The topic to write to.
            value: The record's value, or None for a tombstone.
            key: The record's key, which selects the partition unless `partition` is given.
            headers: The record's headers.
            partition: The partition to write to.
            timestamp_ms: The record's timestamp in milliseconds since the epoch, by default now.

        Returns:
            The record's metadata, including its partition and offset.

        Raises:
            Exception: Any error of `Producer.send`, or the error with which delivery failed.
        """

    @abstractmethod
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
        """Queue one record without waiting for it. Call `flush` to wait for delivery.

        Args:
            topic: The topic to write to.
            value: The record's value, or None for a tombstone.
            key: The record's key, which selects the partition unless `partition` is given.
            headers: The record's headers.
            partition: The partition to write to.
            timestamp_ms: The record's timestamp in milliseconds since the epoch, by default now.

        Raises:
            Exception: Any error of `Producer.post`.
        """

    @abstractmethod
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
        """Send several records and wait until the brokers have acknowledged all of them.

        Args:
            topic: The topic to write to.
            values: The value of each record.
            keys: One key for each value, or None for records without keys.
            headers: Headers to add to every record.
            partition: The partition to write all records to.
            timeout_ms: The time limit of the call in milliseconds, as in `Producer.send_many`.

        Returns:
            The batches that were written, with their partitions and offsets.

        Raises:
            Exception: The first error, as for `send`. Other records may have been written.
        """

    @abstractmethod
    def transaction(
        self, consumer: BlockingConsumer[Any, Any] | None = None, *, timeout_ms: float | None = None
    ) -> AbstractContextManager[None]:
        """Run a `with` block as a transaction, which is aborted if the block raises.

        Args:
            consumer: A consumer whose offsets are committed with the transaction. It is rewound
                unless the commit succeeds.
            timeout_ms: The time limit in milliseconds for beginning and for ending the transaction.

        Returns:
            A context manager. Entering and exiting it raise the errors of `begin_transaction` and
            `commit_transaction`.
        """

    @abstractmethod
    def send_offsets(
        self,
        consumer: BlockingConsumer[Any, Any],
        offsets: Mapping[TopicPartition, int] | None = None,
        *,
        timeout_ms: float | None = None,
    ) -> None:
        """Commit a consumer group's offsets as part of the open transaction (KIP-447).

        Args:
            consumer: The consumer whose group the offsets belong to.
            offsets: The offsets to commit. By default they cover all records that the consumer has
                returned.
            timeout_ms: The time limit of the call in milliseconds.

        Raises:
            Exception: Any error of `Producer.send_offsets`. The transaction must then be aborted.
        """


class BlockingConsumer(ABC, Generic[K, V]):
    """The type of the SDK's `Consumer` in a synchronous test.

    The methods have the same parameters, results and exceptions as those of `Consumer`, but they
    block instead of being awaited. Iterate with `for` instead of `async for`.

    Attributes:
        read_timeout: How long a read without `timeout_ms` waits for each record before it raises
            WaitTimeout. None selects the test kit's timeout.
        assignment: The partitions that are currently assigned to the consumer.
        subscription: The topics to which the consumer subscribes.
        failure: The error that permanently stopped the consumer, or None.
    """

    read_timeout: Duration | None
    assignment: list[TopicPartition]
    subscription: list[str]
    failure: BaseException | None

    start = _blocking(Consumer.start)
    stop = _plain(Consumer.stop)
    close = _blocking(Consumer.close)
    subscribe = _blocking(Consumer.subscribe)
    unsubscribe = _blocking(Consumer.unsubscribe)
    assign = _plain(Consumer.assign)
    position = _blocking(Consumer.position)
    seek = _plain(Consumer.seek)
    seek_to_start = _plain(Consumer.seek_to_start)
    seek_to_end = _plain(Consumer.seek_to_end)
    seek_to_committed = _plain(Consumer.seek_to_committed)
    pause = _plain(Consumer.pause)
    resume = _plain(Consumer.resume)
    commit = _blocking(Consumer.commit)
    committed = _blocking(Consumer.committed)
    group_metadata = _plain(Consumer.group_metadata)
    consumed_offsets = _plain(Consumer.consumed_offsets)
    offsets_for_times = _blocking(Consumer.offsets_for_times)
    beginning_offsets = _blocking(Consumer.beginning_offsets)
    end_offsets = _blocking(Consumer.end_offsets)
    partitions = _blocking(Consumer.partitions)
    lag = _plain(Consumer.lag)
    stalls = _plain(Consumer.stalls)
    topic_id = _plain(Consumer.topic_id)
    missing_topics = _plain(Consumer.missing_topics)
    metrics = _plain(Consumer.metrics)

    @abstractmethod
    def __iter__(self) -> Iterator[ConsumerRecord[K, V]]: ...

    @abstractmethod
    def records(self, timeout_ms: float | None = None) -> Iterator[ConsumerRecord[K, V]]:
        """Iterate over the records until the consumer is stopped or closed.

        Args:
            timeout_ms: End the iteration when no record arrives for this many milliseconds.

        Returns:
            An iterator of records.

        Raises:
            WaitTimeout: `timeout_ms` is None and no record arrived within `read_timeout`.
        """

    @abstractmethod
    def batches(self, timeout_ms: float | None = None) -> Iterator[FetchedBatch[K, V]]:
        """Iterate over batches of records until the consumer is stopped or closed.

        Args:
            timeout_ms: End the iteration when no batch arrives for this many milliseconds.

        Returns:
            An iterator of batches.

        Raises:
            WaitTimeout: `timeout_ms` is None and no batch arrived within `read_timeout`.
        """

    @abstractmethod
    def next_batch(self, timeout_ms: float | None = None) -> FetchedBatch[K, V] | None:
        """Wait for the next batch of records.

        Args:
            timeout_ms: How long to wait, in milliseconds.

        Returns:
            The batch, or None if `timeout_ms` expired or the consumer was stopped.

        Raises:
            WaitTimeout: `timeout_ms` is None and no batch arrived within `read_timeout`.
        """


class BlockingShareConsumer(ABC, Generic[K, V]):
    """The type of the SDK's `ShareConsumer` in a synchronous test.

    The methods have the same parameters, results and exceptions as those of `ShareConsumer`, but
    they block instead of being awaited. Iterate with `for` instead of `async for`.

    Attributes:
        read_timeout: How long a read without `timeout_ms` waits for each record before it raises
            WaitTimeout. None selects the test kit's timeout.
        assignment: The partitions that are currently assigned to the consumer.
        subscription: The topics to which the consumer subscribes.
        failure: The error that permanently stopped the consumer, or None.
        problem: A description of why the consumer cannot get records at the moment, or None.
    """

    read_timeout: Duration | None
    assignment: list[TopicPartition]
    subscription: list[str]
    failure: BaseException | None
    problem: str | None

    start = _blocking(ShareConsumer.start)
    stop = _plain(ShareConsumer.stop)
    close = _blocking(ShareConsumer.close)
    subscribe = _blocking(ShareConsumer.subscribe)
    unsubscribe = _blocking(ShareConsumer.unsubscribe)
    accept = _plain(ShareConsumer.accept)
    release = _plain(ShareConsumer.release)
    reject = _plain(ShareConsumer.reject)
    commit = _blocking(ShareConsumer.commit)
    backlog = _blocking(ShareConsumer.backlog)
    delivery_limit = _blocking(ShareConsumer.delivery_limit)
    metrics = _plain(ShareConsumer.metrics)

    @abstractmethod
    def __iter__(self) -> Iterator[ShareRecord[K, V]]: ...

    @abstractmethod
    def records(self, timeout_ms: float | None = None) -> Iterator[ShareRecord[K, V]]:
        """Iterate over the records until the consumer is stopped or closed.

        If you leave the loop early, the current record is not accepted.

        Args:
            timeout_ms: End the iteration when no record arrives for this many milliseconds.

        Returns:
            An iterator of records.

        Raises:
            WaitTimeout: `timeout_ms` is None and no record arrived within `read_timeout`.
        """

    @abstractmethod
    def next_batch(
        self, timeout_ms: float | None = None, *, max_records: int | None = None
    ) -> list[ShareRecord[K, V]]:
        """Wait for records, which the caller must then accept, release or reject.

        Args:
            timeout_ms: How long to wait, in milliseconds.
            max_records: The maximum number of records to return.

        Returns:
            The records, or an empty list if `timeout_ms` expired or the consumer was stopped.

        Raises:
            WaitTimeout: `timeout_ms` is None and no record arrived within `read_timeout`.
        """


class BlockingAdmin:
    """The type of the SDK's `Admin` in a synchronous test.

    The methods have the same parameters, results and exceptions as those of `Admin`, but they block
    instead of being awaited.
    """

    start = _blocking(Admin.start)
    close = _blocking(Admin.close)
    metrics = _plain(Admin.metrics)
    create_topic = _blocking(Admin.create_topic)
    delete_topic = _blocking(Admin.delete_topic)
    list_topics = _blocking(Admin.list_topics)
    describe_topic = _blocking(Admin.describe_topic)
    describe_topics = _blocking(Admin.describe_topics)
    create_partitions = _blocking(Admin.create_partitions)
    delete_records = _blocking(Admin.delete_records)
    list_offsets = _blocking(Admin.list_offsets)
    try_list_offsets = _blocking(Admin.try_list_offsets)
    describe_topics_at = _blocking(Admin.describe_topics_at)
    list_replica_offsets = _blocking(Admin.list_replica_offsets)
    read_batches = _blocking(Admin.read_batches)
    list_offsets_of_groups = _blocking(Admin.list_offsets_of_groups)
    elect_leaders = _blocking(Admin.elect_leaders)
    alter_partition_reassignments = _blocking(Admin.alter_partition_reassignments)
    list_partition_reassignments = _blocking(Admin.list_partition_reassignments)
    describe_producers = _blocking(Admin.describe_producers)
    describe_configs = _blocking(Admin.describe_configs)
    alter_configs = _blocking(Admin.alter_configs)
    list_config_resources = _blocking(Admin.list_config_resources)
    describe_client_quotas = _blocking(Admin.describe_client_quotas)
    alter_client_quotas = _blocking(Admin.alter_client_quotas)
    list_groups = _blocking(Admin.list_groups)
    describe_group = _blocking(Admin.describe_group)
    delete_group = _blocking(Admin.delete_group)
    list_group_offsets = _blocking(Admin.list_group_offsets)
    group_lag = _blocking(Admin.group_lag)
    alter_group_offsets = _blocking(Admin.alter_group_offsets)
    delete_group_offsets = _blocking(Admin.delete_group_offsets)
    describe_share_group = _blocking(Admin.describe_share_group)
    list_share_group_offsets = _blocking(Admin.list_share_group_offsets)
    alter_share_group_offsets = _blocking(Admin.alter_share_group_offsets)
    delete_share_group_offsets = _blocking(Admin.delete_share_group_offsets)
    describe_streams_group = _blocking(Admin.describe_streams_group)
    list_transactions = _blocking(Admin.list_transactions)
    describe_transaction = _blocking(Admin.describe_transaction)
    abort_transaction = _blocking(Admin.abort_transaction)
    describe_cluster = _blocking(Admin.describe_cluster)
    unregister_broker = _blocking(Admin.unregister_broker)
    unregister_controller = _blocking(Admin.unregister_controller)
    describe_log_dirs = _blocking(Admin.describe_log_dirs)
    describe_quorum = _blocking(Admin.describe_quorum)
    add_raft_voter = _blocking(Admin.add_raft_voter)
    remove_raft_voter = _blocking(Admin.remove_raft_voter)
    describe_features = _blocking(Admin.describe_features)
    create_acls = _blocking(Admin.create_acls)
    describe_acls = _blocking(Admin.describe_acls)
    delete_acls = _blocking(Admin.delete_acls)
    upsert_scram_credential = _blocking(Admin.upsert_scram_credential)
    delete_scram_credential = _blocking(Admin.delete_scram_credential)
    describe_scram_credentials = _blocking(Admin.describe_scram_credentials)
    update_features = _blocking(Admin.update_features)
