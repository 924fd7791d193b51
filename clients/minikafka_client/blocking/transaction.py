"""A thread's transactions, which an interrupt such as Ctrl-C can hit between any two steps.

An interrupted thread does not know whether its call took effect. The loop thread therefore records
how far a transaction has come, and the interrupted thread only asks it to clean up.
"""

from __future__ import annotations

import asyncio
import weakref
from contextlib import ContextDecorator, suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from minikafka_client.blocking.client import BlockingClient
from minikafka_client.blocking.consumer_driver import ConsumerDriver
from minikafka_client.blocking.outbox import Outbox
from minikafka_client.errors import ClientError, TransactionAborted, TransactionStateError
from minikafka_client.producer.transaction import Transaction


class _WatchedExit:
    """An `__exit__` method that also cleans up if an interrupt keeps it from running.

    No `try` can cover the entry into a function. However, a `with` statement looks `__exit__` up
    before it enters, and drops the result when it ends in any way, which a weak reference detects.
    """

    def __get__(self, block: TransactionBlock | None, owner: type[TransactionBlock]) -> Any:
        if block is None:
            return owner._exit
        method = partial(block._exit)
        if not block._is_entered:
            block._watch = weakref.ref(method, block._abandon)
        return method


class TransactionBlock(ContextDecorator):
    """The context manager that the blocking `Producer.transaction` returns."""

    def __init__(
        self,
        producer: BlockingClient[Outbox],
        consumer: BlockingClient[ConsumerDriver] | None,
        timeout_ms: float | None,
    ) -> None:
        self._clients = producer, consumer
        self._outbox = producer._driver
        self._consumer = None if consumer is None else consumer._driver
        self._timeout_ms = timeout_ms
        self._watch: object = None
        self._is_entered = False
        # Only the loop thread uses these two.
        self._has_tried = False
        self._open: Transaction | None = None

    def __enter__(self) -> None:
        try:
            self._is_entered = True
            if self._consumer is not None:
                self._consumer.ensure_started()
            self._outbox.call_as_thread(self._begin)
        except BaseException:
            self._abandon()
            raise

    if TYPE_CHECKING:

        def __exit__(self, *_: object) -> None: ...

    else:
        __exit__ = _WatchedExit()

    def _exit(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        try:
            if error is None or not self._outbox.process.is_inherited:
                self._outbox.call_as_thread(partial(self._end, error))
            self._watch = None
        except BaseException:
            self._abandon()
            raise

    def _abandon(self, _: object = None) -> None:
        self._watch = None
        if self._is_entered and not self._outbox.process.is_inherited:
            self._outbox.caller_task().call(self._clean_up)

    def _recreate_cm(self) -> TransactionBlock:
        """Give each call of a decorated function its own transaction."""
        return TransactionBlock(*self._clients, self._timeout_ms)

    # --- in the loop thread

    async def _begin(self) -> None:
        self._has_tried = True
        reader = None if self._consumer is None else self._consumer.client
        transaction = self._outbox.client.transaction(reader, timeout_ms=self._timeout_ms)
        self._synchronize()
        await transaction.__aenter__()
        self._open = transaction

    async def _end(self, error: BaseException | None) -> None:
        # From here on, the asyncio transaction ends by itself even if this call is cancelled.
        transaction, self._open = self._open, None
        if transaction is not None:
            self._synchronize()
            await transaction.__aexit__(None, error, None)

    async def _clean_up(self) -> None:
        """Abort and rewind, unless that has happened. This step does not wait for a broker."""
        await self._end(asyncio.CancelledError())
        if not self._has_tried and self._consumer is not None:
            self._synchronize()
            with suppress(ClientError):  # Another thread's transaction may use the consumer.
                self._outbox.transactions.fail_reader_of(self._consumer.client)
            with suppress(ClientError):
                self._consumer.client.seek_to_committed()

    def _synchronize(self) -> None:
        self._outbox.synchronize()
        if self._consumer is not None:
            self._consumer.synchronize_fully()


def begin(outbox: Outbox, timeout_ms: float | None) -> None:
    """Begin a transaction. If the call raises, it leaves none open."""
    has_begun = False

    async def attempt() -> None:
        nonlocal has_begun
        await outbox.client.begin_transaction(timeout_ms)
        has_begun, outbox.was_commit_interrupted = True, False

    async def clean_up() -> None:
        if has_begun and not outbox.is_closed:
            outbox.transactions.abort_soon()

    try:
        outbox.call_as_thread(attempt)
    except BaseException:
        outbox.caller_task().call(clean_up)
        raise


async def commit(outbox: Outbox, timeout_ms: float | None) -> None:
    outbox.was_commit_interrupted = False
    try:
        await outbox.client.commit_transaction(timeout_ms)
    except asyncio.CancelledError:
        outbox.was_commit_interrupted = True
        raise


async def abort(outbox: Outbox, timeout_ms: float | None) -> None:
    """Abort the transaction. If an interrupted commit has gone too far, wait for its end."""
    try:
        await outbox.client.abort_transaction(timeout_ms)
    except TransactionStateError:
        if not outbox.was_commit_interrupted:
            raise
        with suppress(TransactionAborted):
            await commit(outbox, timeout_ms)
