"""The context manager that `Producer.transaction` returns."""

from __future__ import annotations

import contextlib
import logging
from typing import TYPE_CHECKING, Any

from minikafka_client.errors import ClientError, Closed, TransactionAborted, TransactionStateError
from minikafka_client.producer.pipeline import Pipeline

if TYPE_CHECKING:  # a program that only produces need not load it
    from minikafka_client.consumer import Consumer

logger = logging.getLogger(__name__)


class Transaction:
    """Begins on entry; commits if the block ends normally, and aborts if it does not."""

    def __init__(
        self, pipeline: Pipeline, consumer: Consumer[Any, Any] | None, timeout_ms: float | None
    ) -> None:
        self._pipeline = pipeline
        self._manager = pipeline.require_transactions()
        self._consumer = consumer
        self._timeout_ms = timeout_ms

    async def __aenter__(self) -> None:
        try:
            await self._manager.begin(self._pipeline.deadline(self._timeout_ms), self._consumer)
        except TransactionStateError:
            raise  # nested: the consumer's records belong to the transaction that is open
        except BaseException:
            self._manager.fail_reader_of(self._consumer)
            self._rewind()
            raise

    async def __aexit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        deadline = self._pipeline.deadline(self._timeout_ms)
        if error is not None:
            await self._abort(error, deadline)
            return
        try:
            if self._consumer is not None:
                await self._pipeline.send_offsets(self._consumer, None, deadline)
        except BaseException as failure:
            await self._abort(failure, deadline)
            raise
        try:
            await self._pipeline.commit_transaction(deadline)
        except BaseException:
            # Also right if the outcome is unknown: the group withholds its offsets until it is not.
            self._rewind()
            raise

    async def _abort(self, error: BaseException, deadline: float) -> None:
        """Raises the outcome for an error of the transaction itself; others are the caller's."""
        self._rewind()
        if isinstance(error, TransactionAborted) or self._manager.has_failed_with(error):
            assert isinstance(error, ClientError)
            self._manager.fail(error)
            await self._pipeline.commit_transaction(deadline)  # aborts, and raises why
        elif not isinstance(error, Exception):
            self._manager.abort_soon()  # a cancellation must not wait for a broker
        else:
            briefly = self._pipeline.deadline(self._pipeline.cluster.config.close_timeout_ms)
            try:
                await self._manager.abort(min(deadline, briefly))
            except ClientError as failure:
                logger.warning("while aborting after %r: %s", error, failure)

    def _rewind(self) -> None:
        if self._consumer is not None:
            with contextlib.suppress(Closed):  # it will read nothing more
                self._consumer.seek_to_committed()
