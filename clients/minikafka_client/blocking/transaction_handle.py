"""The handle that a blocking producer's `transaction()` block yields."""

from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from functools import partial
from typing import Any

from minikafka_client.blocking.client import BlockingClient
from minikafka_client.blocking.consumer import Consumer
from minikafka_client.blocking.outbox import Outbox, listed_times
from minikafka_client.fetched import TopicPartition
from minikafka_client.producer import HeadersLike, RecordMetadata, SentBatch
from minikafka_client.producer import TransactionHandle as AsyncHandle


class TransactionHandle[K = bytes, V = bytes]:
    """A blocking `minikafka_client.TransactionHandle`, which any thread or greenlet may use.

    It writes only to the transaction that its block began.

        with producer.transaction() as transaction:
            list(pool.map(partial(enrich, transaction), records))

    A record is accepted when `post` or `submit` returns. A call that is still waiting for buffer
    space or for a schema when the transaction ends raises, and its record is not sent.

    Args:
        producer: The blocking producer.
        outbox: The internal state of the producer when the block began.
        handle: The handle of the asyncio producer.
    """

    def __init__(
        self, producer: BlockingClient[Outbox], outbox: Outbox, handle: AsyncHandle[Any, Any]
    ) -> None:
        self._producer = producer
        self._own_outbox = outbox
        self._handle = handle

    @property
    def _outbox(self) -> Outbox:
        """The block's outbox, which stays closed even if the producer is started again."""
        _ = self._producer._driver  # This raises in a forked child.
        return self._own_outbox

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
        """Queue a record in this transaction. If the record fails, so does the commit.

        The arguments and the exceptions are those of `minikafka_client.blocking.Producer.post`.
        """
        self._outbox.put_in(self._handle, topic, key, value, headers, partition, timestamp_ms)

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
        """Queue a record like `post`, wait for its acknowledgement, and return its position."""
        self._outbox.thread.check_may_block()
        return self.submit(
            topic, value, key=key, headers=headers, partition=partition, timestamp_ms=timestamp_ms
        ).result()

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
        record = topic, key, value, headers, partition, timestamp_ms
        return self._outbox.submit(*record, handle=self._handle)

    def send_many(
        self,
        topic: str,
        values: Sequence[V | None],
        *,
        keys: Sequence[K | None] | None = None,
        headers: HeadersLike = (),
        partition: int | None = None,
        timestamps_ms: Sequence[int | None] | None = None,
        timeout_ms: float | None = None,
    ) -> list[SentBatch]:
        """Send many records in this transaction, and wait for all of them.

        See `minikafka_client.TransactionHandle.send_many` for the details and the errors.
        """
        outbox = self._outbox
        with self._handle._start_call("send_many"):
            raw_keys, raw_values = outbox.serialize_all(topic, keys, values)
            send = partial(
                self._handle.send_many, topic, raw_values, keys=raw_keys, headers=headers
            )
            call = partial(send, partition=partition, timestamps_ms=listed_times(timestamps_ms))
            return list(outbox.call(partial(call, timeout_ms=timeout_ms)))

    def send_offsets(
        self,
        consumer: Consumer[Any, Any],
        offsets: Mapping[TopicPartition, int] | None = None,
        *,
        timeout_ms: float | None = None,
    ) -> None:
        """Add a consumer's offsets to this transaction.

        See `minikafka_client.TransactionHandle.send_offsets` for the details and the errors.
        """
        transactions = self._outbox.transactions
        with self._handle._start_call("send_offsets"):
            transactions.send_offsets(consumer, offsets, timeout_ms, self._handle)
