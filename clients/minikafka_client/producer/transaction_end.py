"""The exchange with the coordinator that ends a transaction, and what its errors prove.

EndTxn reports a transaction that has timed out like a producer that was fenced. InitProducerId with
the current epoch tells the two apart: it succeeds only for the first (KIP-360, KIP-588).
"""

from __future__ import annotations

from functools import partial
from typing import Final

from minikafka.protocol.errors import ErrorCode
from minikafka_client.errors import BrokerError, ClientError
from minikafka_client.producer.transaction_requests import TransactionRequests

STALE_EPOCH: Final = (ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH)
NOT_COMMITTED: Final = (ErrorCode.INVALID_TXN_STATE, ErrorCode.TRANSACTION_ABORTABLE)
_REFUSALS: Final = (*STALE_EPOCH, *NOT_COMMITTED, ErrorCode.INVALID_PRODUCER_ID_MAPPING)


class TransactionEnd:
    """Retries until the coordinator answers. Whatever it raises ends the producer's life."""

    def __init__(self, requests: TransactionRequests) -> None:
        self._requests = requests
        self._producer = requests.producer
        self._in_doubt = False
        """Whether an attempt may have taken effect unnoticed, or still might."""
        self._refused = False
        self._may_be_fenced = False

    async def commit(self) -> BrokerError | None:
        """Returns the reason if the transaction is not committed; raises if that is unknown."""
        refusal = await self._end(commit=True)
        if refusal is not None and self._in_doubt and refusal.code not in NOT_COMMITTED:
            if refusal.code not in STALE_EPOCH:
                raise refusal
            await self.prepare_next(clean=False)  # proves a timeout, or raises
        return refusal

    async def abort(self) -> None:
        """A refusal means timed out, never begun, or fenced; `prepare_next` finds out."""
        await self._end(commit=False)

    async def prepare_next(self, *, clean: bool) -> None:
        """Ensure a new epoch unless every request of the transaction has plainly succeeded.

        It restarts the sequence numbers, and keeps a delayed request out of the next transaction.
        It is not taken every time: a coordinator that moves forgets the previous epoch, so a retry
        of InitProducerId can then look like fencing.
        """
        needed = not clean or self._in_doubt or self._refused
        if needed and self._requests.producer == self._producer:
            attempt = partial(self._requests.init_producer_id, may_be_fenced=self._may_be_fenced)
            await self._requests.persist(attempt)

    async def _end(self, *, commit: bool) -> BrokerError | None:
        async def attempt(deadline: float) -> None:
            try:
                await self._requests.end(deadline, commit=commit)
            except ClientError as error:
                code = error.code if isinstance(error, BrokerError) else None
                self._in_doubt |= error.retriable and code is not ErrorCode.CONCURRENT_TRANSACTIONS
                raise

        try:
            await self._requests.persist(attempt)
        except BrokerError as error:
            if error.code not in _REFUSALS:
                raise
            self._refused = True
            self._may_be_fenced = error.code not in NOT_COMMITTED  # the epoch is checked first
            return error
        return None
