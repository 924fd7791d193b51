"""Ends a transaction at the coordinator and interprets the coordinator's errors.

EndTxn can return the same error for a timed-out transaction as for a fenced producer.
InitProducerId with the current epoch distinguishes the two, because it succeeds only after a
timeout (KIP-360, KIP-588). If the cluster's `transaction.version` is below 2, it fails after a
timeout too.

Apache Kafka aborts the open transaction before it checks the epoch of that request, so a fenced
producer that sends it harms its successor. In version 2 of the transaction protocol, an abort makes
the request unnecessary: after a timeout, the abort counts as a retry and succeeds. A commit proves
nothing, because a timeout can cause `PRODUCER_FENCED` there too (KAFKA-20785).

An expired transactional id is not fatal. Treating it as fatal would stop a fenced producer from
returning, but also a producer that was merely idle, because both get the same error.

A new epoch after every abort would be simpler, but the transaction log does not store the previous
epoch, so a coordinator that moves answers a retried InitProducerId with `PRODUCER_FENCED`.
"""

from functools import partial
from typing import Final

from minikafka.protocol.errors import ErrorCode
from minikafka_client.errors import BrokerError, ClientError
from minikafka_client.producer.transaction_requests import TransactionRequests

STALE_EPOCH: Final = (ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH)
NOT_COMMITTED: Final = (ErrorCode.INVALID_TXN_STATE, ErrorCode.TRANSACTION_ABORTABLE)
_REFUSALS: Final = (*STALE_EPOCH, *NOT_COMMITTED, ErrorCode.INVALID_PRODUCER_ID_MAPPING)


class TransactionEnd:
    """Ends one transaction, retrying until the coordinator responds.

    Any exception from its methods is fatal for the producer.
    """

    def __init__(self, requests: TransactionRequests) -> None:
        self._requests = requests
        self._producer = requests.producer
        self._in_doubt = False
        """Whether an earlier EndTxn request got no response, and so may have taken effect or may
        still take effect.
        """
        self._refused = False
        self._may_be_fenced = False

    async def commit(self) -> BrokerError | None:
        """Commit the transaction. Return None on success, or the error that prevented the commit.

        Raise BrokerError if the outcome cannot be determined.
        """
        refusal = await self._end(commit=True)
        if refusal is not None and self._in_doubt and refusal.code not in NOT_COMMITTED:
            if refusal.code not in STALE_EPOCH:
                raise refusal
            # Success proves that the transaction timed out. A fenced producer raises here.
            await self.prepare_next(clean=False)
        return refusal

    async def abort(self) -> None:
        """Abort the transaction. Raise BrokerError if the response proves that the producer is
        fenced.

        Any other rejection can also mean that the transaction timed out or never began. The
        subsequent request for a new producer epoch shows whether the producer is fenced.
        """
        refusal = await self._end(commit=False)
        if self._requests.is_v2 and refusal and refusal.code is ErrorCode.PRODUCER_FENCED:
            raise refusal

    async def prepare_next(self, *, clean: bool) -> None:
        """Obtain a new producer epoch for the next transaction, if the last one did not end
        cleanly.

        No request is sent if all requests of the transaction clearly succeeded, or if the epoch has
        already changed. A new epoch restarts the sequence numbers and keeps a delayed request out
        of the next transaction. It is not requested every time, because a coordinator that moves
        forgets the previous epoch, and a retried InitProducerId can then be mistaken for fencing.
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
            # The coordinator checks the epoch first, so these two errors rule out fencing.
            self._may_be_fenced = error.code not in NOT_COMMITTED
            return error
        return None
