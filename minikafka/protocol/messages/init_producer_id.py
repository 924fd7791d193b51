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
    # Only transactional producers set this.
    transactional_id: String | None = ""
    # The coordinator aborts a transaction that stays open for longer. `transaction.max.timeout.ms`
    # is the upper limit.
    transaction_timeout_ms: Int32 = 0
    # A new producer sends -1 in these two fields. One that recovers from an error sends what it
    # had, so that it cannot fence its own successor.
    producer_id: Annotated[Int64, since(3)] = -1
    producer_epoch: Annotated[Int16, since(3)] = -1
    # minikafka does not use these two fields, because it has no two-phase commit.
    enable2_pc: Annotated[Bool, since(6)] = False
    keep_prepared_txn: Annotated[Bool, since(6)] = False


class InitProducerIdResponse(Message, api_key=22, versions=(0, 6), flexible=2):
    throttle_time_ms: Annotated[Int32, ignorable] = 0
    error_code: Int16 = 0
    producer_id: Int64 = -1
    producer_epoch: Int16 = 0
    # minikafka does not use these two fields, because it has no two-phase commit.
    ongoing_txn_producer_id: Annotated[Int64, since(6)] = -1
    ongoing_txn_producer_epoch: Annotated[Int16, since(6)] = -1
