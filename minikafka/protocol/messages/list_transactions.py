"""Schemas of the ListTransactions API (key 66), which lists the transactions that a coordinator
manages (KIP-664).

- Version 1 adds `duration_filter` to select long-running transactions (KIP-994).
- Version 2 adds `transactional_id_pattern` to filter by a regular expression (KIP-1152).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Int16, Int32, Int64, Message, String, Struct, since


class ListTransactionsRequest(Message, api_key=66, versions=(0, 2), flexible=0):
    # A transaction must pass all four filters. An empty or null filter passes every transaction.
    state_filters: list[String] = FRESH
    producer_id_filters: list[Int64] = FRESH
    # The age in milliseconds that a transaction must exceed. A negative value turns the filter off.
    duration_filter: Annotated[Int64, since(1)] = -1
    transactional_id_pattern: Annotated[String | None, since(2)] = None


class ListTransactionsResponse(Message, api_key=66, versions=(0, 2), flexible=0):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    # A misspelled state is returned here, and does not fail the request.
    unknown_state_filters: list[String] = FRESH
    transaction_states: list[TransactionState] = FRESH


class TransactionState(Struct):
    transactional_id: String = ""
    producer_id: Int64 = 0
    transaction_state: String = ""
