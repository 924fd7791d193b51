"""The schema of the key of record type 0 in `__transaction_state`.

A record of this type stores a transactional id's producer, transaction state and partitions.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class TransactionLogKey(Message, api_key=0, versions=(0, 0)):
    transactional_id: String = ""
