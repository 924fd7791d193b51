"""SaslHandshake (key 17, v0-1) and SaslAuthenticate (36, v0-2) where no login is due.

Logins never get here: `network/sasl_gate.py` takes them. These come on a listener without SASL, or
within a session that is not to be renewed.
"""

from __future__ import annotations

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
    """Raises `KafkaError` 34."""
    raise KafkaError(ErrorCode.ILLEGAL_SASL_STATE)


@handles(ApiKey.SASL_AUTHENTICATE, needs=[])
def sasl_authenticate(
    context: NodeContext, request: SaslAuthenticateRequest
) -> SaslAuthenticateResponse:
    """Raises `KafkaError` 34."""
    raise KafkaError(
        ErrorCode.ILLEGAL_SASL_STATE,
        "SaslAuthenticate request received after successful authentication",
    )
