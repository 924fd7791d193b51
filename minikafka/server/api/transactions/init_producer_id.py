"""InitProducerId (key 22, v0-5): an id for a producer that writes idempotently or in transactions.

v3 the present id and epoch (KIP-360) · v4 PRODUCER_FENCED · v5 TRANSACTION_ABORTABLE (KIP-890);
v6 (two-phase commit) is unstable in Kafka 4.3 and not advertised. Without a transactional id any
broker gives a fresh id with epoch 0, whatever the producer had before. With one its transaction
coordinator decides.
"""

from __future__ import annotations

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.init_producer_id import (
    InitProducerIdRequest,
    InitProducerIdResponse,
)
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.coordinator_responses import PendingResponse
from minikafka.server.dispatch.handlers import handles
from minikafka.server.security.authorizer.rights import Right

_NONE = -1
_FENCED_SINCE = 4


def refuse_producer(
    context: RequestContext, request: InitProducerIdRequest, error: KafkaError
) -> InitProducerIdResponse:
    """The error, with neither id nor epoch."""
    code = error.code
    if code is ErrorCode.PRODUCER_FENCED and context.version < _FENCED_SINCE:
        code = ErrorCode.INVALID_PRODUCER_EPOCH
    return InitProducerIdResponse(error_code=int(code), producer_id=_NONE, producer_epoch=_NONE)


@handles(
    ApiKey.INIT_PRODUCER_ID,
    refusal=refuse_producer,
    checks=[Right.WRITE_TRANSACTIONAL_ID, Right.WRITE_TOPIC, Right.IDEMPOTENT_WRITE],
)
def init_producer_id(
    context: RequestContext, request: InitProducerIdRequest
) -> InitProducerIdResponse | None:
    """A fresh producer id with epoch 0, or what the transaction coordinator says.

    Raises `KafkaError`: 14 until the first block of ids is here, 42 for one of id and epoch
    without the other or an empty transactional id, 50 for its timeout, 31, 53.
    """
    caller = context.caller
    if request.transactional_id is not None:
        caller.require(Right.WRITE_TRANSACTIONAL_ID, request.transactional_id)
    elif not caller.may_on_any(Right.WRITE_TOPIC):  # KIP-679
        caller.require(Right.IDEMPOTENT_WRITE)
    if (request.producer_id == _NONE) != (request.producer_epoch == _NONE):
        raise KafkaError(ErrorCode.INVALID_REQUEST)
    if request.transactional_id is not None:
        _check_transactional(context, request)
        pending = PendingResponse(context, request, refuse_producer)
        context.services.transactions.write(
            request.transactional_id,
            pending,
            lambda shard, decision, now: shard.init_producer_id(request, pending, decision, now),
        )
        return None
    return InitProducerIdResponse(
        producer_id=context.services.producer_ids.next(), producer_epoch=0
    )


def _check_transactional(context: RequestContext, request: InitProducerIdRequest) -> None:
    if request.transactional_id == "":
        raise KafkaError(ErrorCode.INVALID_REQUEST)
    longest_ms = context.services.settings.transaction_max_timeout_ms
    if not 0 < request.transaction_timeout_ms <= longest_ms:
        raise KafkaError(ErrorCode.INVALID_TRANSACTION_TIMEOUT)
