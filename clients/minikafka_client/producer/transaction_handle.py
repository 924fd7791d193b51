"""The handle that a `transaction()` block yields, which writes only to that block's transaction.

The handle passes its `TransactionState` down the producer's usual path, where it takes the place of
the choice that `TransactionOwners` makes for a call on the producer.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Final

from minikafka_client.errors import (
    ClientError,
    ConfigError,
    SerializationError,
    TransactionStateError,
)
from minikafka_client.fetched import TopicPartition
from minikafka_client.producer.bulk_send import send_many
from minikafka_client.producer.callers import Method, surrounded
from minikafka_client.producer.delivery import Delivery
from minikafka_client.producer.pipeline import Pipeline
from minikafka_client.producer.record import HeadersLike, SentBatch
from minikafka_client.producer.spans import TracedSends
from minikafka_client.producer.transaction_state import Phase, TransactionState

# A program that only produces should not load the consumer.
lazy from minikafka_client.consumer import Consumer

_ARGUMENT_ERRORS: Final = (TypeError, ValueError, ConfigError, SerializationError)


def _must_finish[M: Method](method: M) -> M:
    """Keep the transaction from committing between the call of an async method and its return.

    The call counts even if its task has not started yet, or if it is never awaited.
    """
    return surrounded(method, lambda handle: handle._start_call(method.__name__))


class TransactionHandle[K = bytes, V = bytes]:
    """Writes to the transaction that a `Producer.transaction` block began, and to no other.

    Pass the handle to all code that works for the block:

        async with producer.transaction() as transaction:
            await asyncio.gather(debit(transaction), credit(transaction))

    A record that the handle has accepted belongs to the transaction, and the commit waits for it.
    Once the transaction is ending, every call raises TransactionAborted if the transaction has
    failed, and otherwise TransactionStateError.

    Like its producer, the handle belongs to one event loop. Another thread must pass its calls to
    that loop, as `asyncio.run_coroutine_threadsafe` does.

    Args:
        pipeline: The internal state of the running producer.
        traced: The producer's tracing, or None.
        transaction: The internal state of the transaction.
    """

    def __init__(
        self, pipeline: Pipeline, traced: TracedSends | None, transaction: TransactionState
    ) -> None:
        self._pipeline = pipeline
        self._traced = traced
        self._transaction = transaction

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
        """Queue a record in this transaction, and return a `Delivery` that you may await.

        `topic`, `value`, `key`, `headers`, `partition`, `timestamp_ms` and the exceptions are as in
        `Producer.send`.
        """
        self._check()
        record = topic, key, value, headers, partition, timestamp_ms
        if self._traced is not None:
            return self._traced.send(self._pipeline, *record, self._transaction)
        return self._pipeline.accept(*record, self._transaction)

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
        """Queue a record like `send`, but return nothing. If the record fails, so does the commit.

        `topic`, `value`, `key`, `headers`, `partition`, `timestamp_ms` and the exceptions are as in
        `Producer.send`.
        """
        self.send(
            topic, value, key=key, headers=headers, partition=partition, timestamp_ms=timestamp_ms
        )

    @_must_finish
    async def send_many(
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
        """Send many records to one topic in this transaction, and wait until all are acknowledged.

        The commit fails if this call is still running, was cancelled or has raised. The exception
        is a call that rejects its arguments or cannot serialize them before it has queued a record.

        `topic`, `values`, `keys`, `headers`, `partition`, `timestamps_ms`, `timeout_ms`, the result
        and the exceptions are as in `Producer.send_many`.
        """
        call = topic, values, keys, headers, partition, timestamps_ms, timeout_ms
        return await send_many(self._pipeline, self._traced, *call, self._transaction)

    @_must_finish
    async def send_offsets(
        self,
        consumer: Consumer[Any, Any],
        offsets: Mapping[TopicPartition, int] | None = None,
        *,
        timeout_ms: float | None = None,
    ) -> None:
        """Add a consumer group's offsets to this transaction. The commit fails unless this returns.

        `consumer`, `offsets`, `timeout_ms` and the exceptions are as in `Producer.send_offsets`.
        """
        pipeline = self._pipeline
        deadline = pipeline.deadline(timeout_ms)
        await pipeline.send_offsets(None, consumer, offsets, deadline, self._transaction)

    # --- for any thread

    def _pass_on(self) -> None:
        """Tie the caller's sends to this transaction, whose block another task has entered."""
        self._pipeline.require_transactions().owners.pass_on(self._transaction)

    def _check(self) -> None:
        """Raise an error unless the handle accepts calls."""
        own = self._transaction
        if own.is_sealed and own.failure is None and self._pipeline.is_open:
            raise TransactionStateError(
                "the commit of this handle's transaction has begun: finish all work that uses the "
                "handle before you leave its block, and use a new block for later records"
            )
        self._pipeline.check_accepting(own=own)

    def _start_call(self, name: str) -> AbstractContextManager[None]:
        """Count a call as unfinished, until it has run inside the returned context manager."""
        own, token = self._transaction, object()
        if own.phase is Phase.OPEN and not own.is_sealed:
            text = f"{name}() had not finished before the commit"
            own.unfinished_calls[token] = TransactionStateError(text)
        return self._running(token)

    @contextmanager
    def _running(self, token: object) -> Iterator[None]:
        unfinished = self._transaction.unfinished_calls
        self._check()  # This follows the count, so a commit in another thread cannot miss both.
        try:
            yield
        except _ARGUMENT_ERRORS:
            unfinished.pop(token, None)
            raise
        except ClientError as error:
            unfinished[token] = error  # The commit reports it, and whether a retry can help.
            raise
        unfinished.pop(token, None)
