"""Schemas of the EndTxn API (key 26), which commits or aborts a transaction.

- Version 2 can return PRODUCER_FENCED.
- Version 4 can return TRANSACTION_ABORTABLE (KIP-890).
- Version 5 increments the producer epoch with every transaction (KIP-890 part 2).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import Bool, Int16, Int32, Int64, Message, String, ignorable, since


class EndTxnRequest(Message, api_key=26, versions=(0, 5), flexible=3):
    transactional_id: String = ""
    producer_id: Int64 = 0
    producer_epoch: Int16 = 0
    # False means abort.
    committed: Bool = False


class EndTxnResponse(Message, api_key=26, versions=(0, 5), flexible=3):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    producer_id: Annotated[Int64, since(5), ignorable] = -1
    producer_epoch: Annotated[Int16, since(5), ignorable] = -1
