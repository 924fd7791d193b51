"""Schemas of the InitProducerId API (key 22), which assigns a producer its id and epoch, and fences
older producers with the same transactional id.

- Version 3 adds the current id and epoch, so that a producer can recover from
  INVALID_PRODUCER_EPOCH.
- Version 4 can return PRODUCER_FENCED.
- Version 5 can return TRANSACTION_ABORTABLE (KIP-890).
- Version 6 supports two-phase commit (KIP-939).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import Bool, Int16, Int32, Int64, Message, String, ignorable, since


class InitProducerIdRequest(Message, api_key=22, versions=(0, 6), flexible=2):
    # The transactional id, or null if the producer is not transactional.
    transactional_id: String | None = ""
    # The time in ms to wait before aborting idle transactions sent by this producer. This is only
    # relevant if a TransactionalId has been defined.
    transaction_timeout_ms: Int32 = 0
    # The producer id. This is used to disambiguate requests if a transactional id is reused
    # following its expiration.
    producer_id: Annotated[Int64, since(3)] = -1
    # The producer's current epoch. This will be checked against the producer epoch on the broker,
    # and the request will return an error if they do not match.
    producer_epoch: Annotated[Int16, since(3)] = -1
    # True if the client wants to enable two-phase commit (2PC) protocol for transactions.
    enable2_pc: Annotated[Bool, since(6)] = False
    # True if the client wants to keep the currently ongoing transaction instead of aborting it.
    keep_prepared_txn: Annotated[Bool, since(6)] = False


class InitProducerIdResponse(Message, api_key=22, versions=(0, 6), flexible=2):
    throttle_time_ms: Annotated[Int32, ignorable] = 0
    error_code: Int16 = 0
    producer_id: Int64 = -1
    producer_epoch: Int16 = 0
    # The producer id for ongoing transaction when KeepPreparedTxn is used, -1 if there is no
    # transaction ongoing.
    ongoing_txn_producer_id: Annotated[Int64, since(6)] = -1
    # The epoch associated with the producer id for ongoing transaction when KeepPreparedTxn is
    # used, -1 if there is no transaction ongoing.
    ongoing_txn_producer_epoch: Annotated[Int16, since(6)] = -1
