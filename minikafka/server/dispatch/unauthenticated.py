"""Builds the response to a request that a client sends in the middle of its SASL authentication.

Some clients mistake OAUTHBEARER's error challenge for success. As in Kafka, their next request
fails with ILLEGAL_SASL_STATE, so that they report an error instead of retrying forever. The
request's handler is never called.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.apis import ADVERTISED_BROKER, ADVERTISED_CONTROLLER, ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.framing import split_request
from minikafka.server.broker_services.node_services import ControllerServices
from minikafka.server.dispatch.context import NodeContext
from minikafka.server.dispatch.handlers import Api

if TYPE_CHECKING:
    from collections.abc import Mapping

    from minikafka.server.broker_services.node_services import BrokerServices
    from minikafka.server.network.exchange import Exchange


def illegal_sasl_state_response(
    services: BrokerServices | ControllerServices,
    modules: Mapping[ApiKey, str],
    exchange: Exchange,
    frame: memoryview,
) -> bytes | None:
    """Return an encoded ILLEGAL_SASL_STATE response to the request in `frame`.

    Return None if the request expects no response, or if the listener does not serve its API or
    version. `modules` lists the listener's APIs. Raises `ProtocolError` if the request is
    malformed.
    """
    header, start = split_request(frame)
    key, version = ApiKey(header.request_api_key), header.request_api_version
    if key not in modules:
        return None
    is_controller = isinstance(services, ControllerServices)
    advertised = ADVERTISED_CONTROLLER if is_controller else ADVERTISED_BROKER
    api = Api(key, advertised[key], modules[key])
    if not api.min_version <= version <= api.max_version:
        return None
    decode, encode, _, response_header = api.codec(version)
    context = NodeContext(
        services, exchange, key, version, header.correlation_id, None, response_header, encode
    )
    request, _ = decode(frame, start)
    response = api.refusal(context, request, KafkaError(ErrorCode.ILLEGAL_SASL_STATE))
    return None if response is None else b"".join(context.encode_response(response))
