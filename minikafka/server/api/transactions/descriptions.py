"""Handlers of ListTransactions (key 66, v0-2) and DescribeTransactions (key 65, v0; KIP-664).

A broker knows only the transactions that it coordinates, so admin clients query every broker.
ListTransactions v1 can filter by duration (KIP-994), and v2 by a regular expression for the
transactional id (KIP-1152).
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING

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
from minikafka.runtime.slices import Steps
from minikafka.server.api.coordinator_listing import respond_with_listing
from minikafka.server.coordinators.transaction.descriptions import STATES
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.coordinator_responses import LongResponse
from minikafka.server.dispatch.handlers import handles
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from minikafka.server.coordinators.transaction.coordinator_shard import (
        TransactionCoordinatorShard,
    )
    from minikafka.server.security.authorizer.caller import Caller


@handles(ApiKey.LIST_TRANSACTIONS, checks=[Permission.DESCRIBE_TRANSACTIONAL_ID])
def list_all(context: RequestContext, request: ListTransactionsRequest) -> Steps[None]:
    """List the transactions that this broker coordinates, that match the request's filters and that
    the client may describe.

    The whole request fails while the coordinator is loading any partition of `__transaction_state`,
    or has yet to begin that, because tools take an unlisted transaction for a hanging one. Raises
    INVALID_REGULAR_EXPRESSION if the transactional id pattern is invalid.
    """
    caller, describe = context.caller, Permission.DESCRIBE_TRANSACTIONAL_ID
    pattern = _pattern(request.transactional_id_pattern)
    if context.services.transactions.awaits_replica(context.services.settings.node_id):
        raise KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
    wall_ms = context.services.wall_clock.now_ms()
    unknown_states = [each for each in request.state_filters if each not in STATES]

    def list_shard(shard: TransactionCoordinatorShard) -> Iterator[object]:
        for each in shard.list_transactions(request, wall_ms):
            name = each.transactional_id
            is_listed = caller.may(describe, name)
            if is_listed and pattern is not None:
                is_listed = yield from pattern.match_in_pieces(name)
            yield each if is_listed else None

    return respond_with_listing(
        context,
        request,
        context.services.transactions,
        element_type=list_transactions.TransactionState,
        list_shard=list_shard,
        make_response=lambda listed: ListTransactionsResponse(
            unknown_state_filters=unknown_states, transaction_states=listed
        ),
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
    """Build a DescribeTransactions response that reports `error` for every requested transactional
    id.
    """
    return DescribeTransactionsResponse(
        transaction_states=[_refuse_description(each, error) for each in request.transactional_ids]
    )


@handles(
    ApiKey.DESCRIBE_TRANSACTIONS,
    refusal=refuse_descriptions,
    checks=[Permission.DESCRIBE_TRANSACTIONAL_ID, Permission.DESCRIBE_TOPIC],
)
def describe_all(context: RequestContext, request: DescribeTransactionsRequest) -> Steps[None]:
    """Describe each transactional id. Errors are reported per id."""
    ids, caller = request.transactional_ids, context.caller
    whole = LongResponse(
        context,
        request,
        refuse_descriptions,
        len(ids),
        lambda states: DescribeTransactionsResponse(transaction_states=states),
    )
    for index, transactional_id in enumerate(ids):
        waiter = whole.part(index, partial(_refuse_description, transactional_id))
        if denial := caller.denial(Permission.DESCRIBE_TRANSACTIONAL_ID, transactional_id):
            waiter.fail(denial)
        else:
            query = partial(_describe, caller, transactional_id)
            context.services.transactions.read(transactional_id, waiter, query)
        yield


def _describe(
    caller: Caller, transactional_id: str, shard: TransactionCoordinatorShard
) -> describe_transactions.TransactionState:
    """Describe one transactional id, omitting the topics that `caller` may not describe."""
    state = shard.describe(transactional_id)
    state.topics = [
        each for each in state.topics if caller.may(Permission.DESCRIBE_TOPIC, each.topic)
    ]
    return state
