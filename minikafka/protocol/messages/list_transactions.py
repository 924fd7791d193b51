"""Schemas of the ListTransactions API (key 66), which lists the transactions that a coordinator
manages (KIP-664).

- Version 1 adds `duration_filter` to select long-running transactions (KIP-994).
- Version 2 adds `transactional_id_pattern` to filter by a regular expression (KIP-1152).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Int16, Int32, Int64, Message, String, Struct, since


class ListTransactionsRequest(Message, api_key=66, versions=(0, 2), flexible=0):
    # The transaction states to select, or an empty array for all states.
    state_filters: list[String] = FRESH
    # The producer ids to select, or an empty array for all producers.
    producer_id_filters: list[Int64] = FRESH
    # Selects transactions that have run longer than this many milliseconds, or all if negative.
    duration_filter: Annotated[Int64, since(1)] = -1
    # A regular expression for the transactional ids to select. An empty or null pattern selects
    # all.
    transactional_id_pattern: Annotated[String | None, since(2)] = None


class ListTransactionsResponse(Message, api_key=66, versions=(0, 2), flexible=0):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    # The set of state filters provided in the request which were unknown to the transaction
    # coordinator.
    unknown_state_filters: list[String] = FRESH
    # The current state of the transaction for the transactional id.
    transaction_states: list[TransactionState] = FRESH


class TransactionState(Struct):
    transactional_id: String = ""
    producer_id: Int64 = 0
    transaction_state: String = ""
