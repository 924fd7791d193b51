"""ListTransactions (66, v0-2), DescribeTransactions (65, v0): transactions from outside (KIP-664).

Each broker knows the transactions that it coordinates; administrators ask all of them. v1 running
longer than (KIP-994) · v2 ids that match a regular expression (KIP-1152).
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from minikafka.coordinators.transaction.descriptions import STATES
from minikafka.dispatch.context import RequestContext
from minikafka.dispatch.coordinator_responses import CombinedResponse
from minikafka.dispatch.handlers import handles, refuse_with_error_code
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages import describe_transactions, list_transactions
from minikafka.protocol.messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
)
from minikafka.protocol.messages.list_transactions import (
    ListTransactionsRequest,
    ListTransactionsResponse,
)
from minikafka.regex.errors import PatternError
from minikafka.regex.pattern import Pattern
from minikafka.security.authorizer.rights import Right

if TYPE_CHECKING:
    from minikafka.coordinators.transaction.coordinator_shard import TransactionCoordinatorShard
    from minikafka.security.authorizer.caller import Caller


@handles(ApiKey.LIST_TRANSACTIONS, checks=[Right.DESCRIBE_TRANSACTIONAL_ID])
def list_all(context: RequestContext, request: ListTransactionsRequest) -> None:
    """Every transaction of this broker that passes the filters and that the client may describe;
    all fails while one partition is loading. Raises KafkaError 128 for a pattern that is none.
    """
    caller, describe = context.caller, Right.DESCRIBE_TRANSACTIONAL_ID
    coordinators = list(context.services.transactions.contexts())
    pattern = _pattern(request.transactional_id_pattern)
    wall_ms = context.services.wall_clock.now_ms()

    def combine(
        parts: list[list[list_transactions.TransactionState] | KafkaError],
    ) -> ListTransactionsResponse:
        response = ListTransactionsResponse(
            unknown_state_filters=[each for each in request.state_filters if each not in STATES]
        )
        for part in parts:
            if isinstance(part, KafkaError):
                return ListTransactionsResponse(error_code=int(part.code))
            response.transaction_states.extend(
                each for each in part if caller.may(describe, each.transactional_id)
            )
        return response

    whole = CombinedResponse(context, request, refuse_with_error_code, len(coordinators), combine)
    for index, coordinator in enumerate(coordinators):
        coordinator.read(
            whole.part(index, lambda error: error),
            lambda shard: shard.list_transactions(request, pattern, wall_ms),
        )


def _pattern(text: str | None) -> Pattern | None:
    if not text:
        return None
    try:
        return Pattern(text)
    except PatternError as error:
        raise KafkaError(ErrorCode.INVALID_REGULAR_EXPRESSION, str(error)) from error


def _refuse_description(
    transactional_id: str, error: KafkaError
) -> describe_transactions.TransactionState:
    return describe_transactions.TransactionState(
        error_code=int(error.code), transactional_id=transactional_id
    )


def refuse_descriptions(
    context: RequestContext, request: DescribeTransactionsRequest, error: KafkaError
) -> DescribeTransactionsResponse:
    """The error at every id asked for."""
    return DescribeTransactionsResponse(
        transaction_states=[_refuse_description(each, error) for each in request.transactional_ids]
    )


@handles(
    ApiKey.DESCRIBE_TRANSACTIONS,
    refusal=refuse_descriptions,
    checks=[Right.DESCRIBE_TRANSACTIONAL_ID, Right.DESCRIBE_TOPIC],
)
def describe_all(context: RequestContext, request: DescribeTransactionsRequest) -> None:
    """Each transactional id by itself."""
    ids, caller = request.transactional_ids, context.caller
    whole = CombinedResponse(
        context,
        request,
        refuse_descriptions,
        len(ids),
        lambda states: DescribeTransactionsResponse(transaction_states=states),
    )
    for index, transactional_id in enumerate(ids):
        waiter = whole.part(index, partial(_refuse_description, transactional_id))
        if denial := caller.denial(Right.DESCRIBE_TRANSACTIONAL_ID, transactional_id):
            waiter.fail(denial)
        else:
            query = partial(_describe, caller, transactional_id)
            context.services.transactions.read(transactional_id, waiter, query)


def _describe(
    caller: Caller, transactional_id: str, shard: TransactionCoordinatorShard
) -> describe_transactions.TransactionState:
    """Without the topics that `caller` may not see."""
    state = shard.describe(transactional_id)
    state.topics = [each for each in state.topics if caller.may(Right.DESCRIBE_TOPIC, each.topic)]
    return state
