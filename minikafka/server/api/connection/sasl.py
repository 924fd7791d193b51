"""Handlers that reject unexpected SaslHandshake (key 17) and SaslAuthenticate (key 36) requests.

`network/sasl_gate.py` performs the actual authentication. A SASL request reaches these handlers
only on a listener without SASL, or on an authenticated connection that is not re-authenticating.
"""

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from minikafka.server.dispatch.context import NodeContext
from minikafka.server.dispatch.handlers import handles


@handles(ApiKey.SASL_HANDSHAKE, needs=[])
def sasl_handshake(context: NodeContext, request: SaslHandshakeRequest) -> SaslHandshakeResponse:
    raise KafkaError(ErrorCode.ILLEGAL_SASL_STATE)


@handles(ApiKey.SASL_AUTHENTICATE, needs=[])
def sasl_authenticate(
    context: NodeContext, request: SaslAuthenticateRequest
) -> SaslAuthenticateResponse:
    raise KafkaError(
        ErrorCode.ILLEGAL_SASL_STATE,
        "SaslAuthenticate request received after successful authentication",
    )
