"""Handler of Envelope (key 58, v0; KIP-590), in which brokers forward requests to the controller.

An envelope contains the client's request with its header, and the client's principal and address.
The envelope's response contains the response to the inner request. If this controller is not
active, the envelope itself fails with NOT_CONTROLLER, so that the broker retries elsewhere and the
client never sees that error. Other errors of the inner request are reported in the inner response.
"""

from collections.abc import Awaitable, Generator
from ipaddress import ip_address
from struct import Struct

from minikafka.protocol.apis import ADVERTISED_CONTROLLER, FORWARDED, ApiKey, request_class
from minikafka.protocol.codec import limited_decoder
from minikafka.protocol.errors import ErrorCode, KafkaError, ProtocolError
from minikafka.protocol.framing import split_request
from minikafka.protocol.messages.default_principal_data import DefaultPrincipalData
from minikafka.protocol.messages.envelope import EnvelopeRequest, EnvelopeResponse
from minikafka.protocol.principal import KafkaPrincipal
from minikafka.protocol.types import Buffer, Message
from minikafka.server.api.served_apis import SERVED_BY_CONTROLLER
from minikafka.server.dispatch.context import ControllerContext, ForwardedContext
from minikafka.server.dispatch.handlers import Api, handles
from minikafka.server.dispatch.request_limits import SMALL, Strategy, atomic_refusal, limits_of
from minikafka.server.security.authorizer.caller import Caller
from minikafka.server.security.authorizer.permissions import Permission

_key_and_version = Struct(">hh").unpack_from
_MAX_UNSPLIT_ELEMENTS = 50_000
_ADDRESS_SIZES = (4, 16)
_PRINCIPAL_VERSION_BYTES = 2


@handles(ApiKey.ENVELOPE, needs=[Permission.CLUSTER_ACTION])
def open_envelope(
    context: ControllerContext, request: EnvelopeRequest
) -> Awaitable[EnvelopeResponse]:
    """Execute the client request that a broker forwarded in an Envelope, with the permissions of
    the original client.

    Raises NOT_CONTROLLER if this controller is not active, INVALID_REQUEST if the inner request is
    malformed, has too many elements or may not be forwarded, POLICY_VIOLATION if it has too many
    entries, and PRINCIPAL_DESERIALIZATION_FAILURE if the principal is malformed.
    """
    principal = _principal(request.request_principal)
    if len(request.client_host_address) not in _ADDRESS_SIZES:
        raise KafkaError(ErrorCode.INVALID_REQUEST, "Failed to parse client host address")
    host = str(ip_address(bytes(request.client_host_address)))
    caller = Caller(principal, host, context.services.authorizer)
    try:
        api, inner, inside = _unpack(context, caller, request.request_data)
    except ProtocolError as error:
        raise KafkaError(ErrorCode.INVALID_REQUEST, str(error)) from error
    return _serve(api, inner, inside)


def _principal(principal: Buffer | None) -> KafkaPrincipal:
    try:
        if principal is None:
            raise ProtocolError("the Envelope request does not name the client's principal")
        decode = limited_decoder(DefaultPrincipalData, 0, SMALL.at_once)
        data, _ = decode(principal, _PRINCIPAL_VERSION_BYTES)
    except ProtocolError as error:
        raise KafkaError(
            ErrorCode.PRINCIPAL_DESERIALIZATION_FAILURE,
            "Failed to deserialize client principal from the envelope",
        ) from error
    return KafkaPrincipal(data.type, data.name, data.token_authenticated, data.scram_authenticated)


def _unpack(
    context: ControllerContext, caller: Caller, data: Buffer
) -> tuple[Api, ControllerContext, Message]:
    if len(data) < 4:
        raise ProtocolError("the Envelope request does not contain a forwarded request")
    number, version = _key_and_version(data)
    if number not in FORWARDED or number not in SERVED_BY_CONTROLLER:
        raise KafkaError(
            ErrorCode.INVALID_REQUEST, f"API {number} is not enabled or is not eligible"
        )
    key = ApiKey(number)
    api = Api(key, ADVERTISED_CONTROLLER[key], SERVED_BY_CONTROLLER[key])
    if not api.min_version <= version <= api.max_version:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"{key.name} version {version} is not served")
    _, encode, _, response_header = api.codec(version)
    header, position = split_request(data)
    limits = limits_of(key)
    # A request that can be split arrives in parts, unless an Apache Kafka broker forwards it.
    limit = limits.atomic_max if limits.strategy is Strategy.ATOMIC else _MAX_UNSPLIT_ELEMENTS
    request, _ = limited_decoder(request_class(key), version, limit)(data, position)
    if error := atomic_refusal(limits, request, 0, context.services.image):
        raise KafkaError(error.code, error.message)  # `error` would form a cycle with this frame.
    inner = ForwardedContext(
        caller,
        context.services,
        context.exchange,
        key,
        version,
        header.correlation_id,
        header.client_id,
        response_header,
        encode,
    )
    return api, inner, request


async def _serve(api: Api, context: ControllerContext, request: Message) -> EnvelopeResponse:
    response: Message | None
    try:
        result = api.handler(context, request)
        assert not isinstance(result, Generator), (
            "the handler of a forwarded request must not be a generator"
        )
        response = result if result is None or isinstance(result, Message) else await result
    except KafkaError as error:
        if error.code is ErrorCode.NOT_CONTROLLER:
            raise
        response = api.refusal(context, request, error)
    assert response is not None, "a forwarded request must have a response"
    return EnvelopeResponse(response_data=b"".join(context.encode_response(response)))
