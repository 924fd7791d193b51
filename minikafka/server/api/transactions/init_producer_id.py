"""Handler of InitProducerId (key 22, v0-5) for idempotent and transactional producers.

v3 adds the producer's current id and epoch (KIP-360), v4 PRODUCER_FENCED and v5
TRANSACTION_ABORTABLE (KIP-890). v6 (two-phase commit) is unstable in Kafka 4.4 and is not
advertised. If the request has no transactional id, any broker returns a new producer id with epoch
0. Otherwise the transaction coordinator handles the request.
"""

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.init_producer_id import (
    InitProducerIdRequest,
    InitProducerIdResponse,
)
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.coordinator_responses import PendingResponse
from minikafka.server.dispatch.handlers import handles
from minikafka.server.security.authorizer.permissions import Permission

_NONE = -1
_FENCED_SINCE = 4


def refuse_producer(
    context: RequestContext, request: InitProducerIdRequest, error: KafkaError
) -> InitProducerIdResponse:
    """Build an InitProducerId error response. Before v4, PRODUCER_FENCED is reported as
    INVALID_PRODUCER_EPOCH.
    """
    code = error.code
    if code is ErrorCode.PRODUCER_FENCED and context.version < _FENCED_SINCE:
        code = ErrorCode.INVALID_PRODUCER_EPOCH
    return InitProducerIdResponse(error_code=int(code), producer_id=_NONE, producer_epoch=_NONE)


@handles(
    ApiKey.INIT_PRODUCER_ID,
    refusal=refuse_producer,
    checks=[Permission.WRITE_TRANSACTIONAL_ID, Permission.WRITE_TOPIC, Permission.IDEMPOTENT_WRITE],
)
def init_producer_id(
    context: RequestContext, request: InitProducerIdRequest
) -> InitProducerIdResponse | None:
    """Return a new producer id, or pass a transactional producer's request to its coordinator.

    Raises COORDINATOR_LOAD_IN_PROGRESS until the broker has a block of producer ids. Raises
    INVALID_REQUEST if the transactional id is empty or only one of producer id and epoch is set.
    May also raise INVALID_TRANSACTION_TIMEOUT or an authorization error.
    """
    caller = context.caller
    if request.transactional_id is not None:
        caller.require(Permission.WRITE_TRANSACTIONAL_ID, request.transactional_id)
    elif not caller.may_on_any(Permission.WRITE_TOPIC):  # KIP-679
        caller.require(Permission.IDEMPOTENT_WRITE)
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
