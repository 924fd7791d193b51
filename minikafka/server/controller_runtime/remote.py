"""Sends requests to an active controller that runs in another process.

This node's own requests are sent directly. A client's request is forwarded in an Envelope request
(KIP-590), together with the client's principal and address. An older controller receives it in an
older version, if that version has the same meaning (docs/design/quorum.md#older-peers).

Kafka's brokers instead advertise only the versions that their controller supports, but a client can
keep that list for longer than the controller stays active.
"""

from __future__ import annotations

import logging
import socket
from typing import TYPE_CHECKING, Final

from minikafka.protocol.apis import (
    ApiKey,
    request_header_version,
    response_class,
    response_header_version,
)
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.errors import ErrorCode, KafkaError, UnsupportedVersion, error_code
from minikafka.protocol.headers import RequestHeader, ResponseHeader
from minikafka.protocol.messages.create_topics import CreateTopicsResponse
from minikafka.protocol.messages.default_principal_data import DefaultPrincipalData
from minikafka.protocol.messages.envelope import EnvelopeRequest, EnvelopeResponse
from minikafka.protocol.messages.update_features import (
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
)
from minikafka.server.controller_runtime.connection import CloseOn, ControllerConnection

if TYPE_CHECKING:
    from minikafka.protocol.types import Message
    from minikafka.server.raft_runtime.manager import RaftManager
    from minikafka.server.security.authorizer.caller import Caller
    from minikafka.server.settings.broker import BrokerSettings

_LOG = logging.getLogger("minikafka.controller")

_LIFECYCLE: Final = frozenset(
    {ApiKey.BROKER_REGISTRATION, ApiKey.BROKER_HEARTBEAT, ApiKey.CONTROLLER_REGISTRATION}
)
"""The APIs that a node sends to the active controller over a separate connection, so that
heartbeats never wait behind other requests.
"""
_ATOMIC_UPDATES: Final = 2
"""The first version of UpdateFeatures in which all updates succeed or fail together."""
_PRINCIPAL_VERSION: Final = b"\0\0"
_MAPPED_IPV4: Final = "::ffff:"
_CORRELATION_IDS: Final = 1 << 31


class RemoteController:
    """A client for the active controller in another process.

    Its methods raise `ChannelError` if the controller is unreachable, and `KafkaError` if the
    controller rejects the whole request.
    """

    def __init__(self, quorum: RaftManager, settings: BrokerSettings) -> None:
        timeout_s = settings.controller_socket_timeout_ms / 1000
        self._lifecycle = ControllerConnection(quorum, timeout_s, CloseOn.SUSPICION)
        self._others = ControllerConnection(quorum, timeout_s, CloseOn.SUSPICION)
        # If a client's change were executed twice, the client would get the second attempt's error.
        self._forwarded = ControllerConnection(quorum, timeout_s, CloseOn.ELECTION)
        # A leader that removes itself resigns while it responds. If the request were resent, the
        # new leader would answer VOTER_NOT_FOUND.
        self._voter_removals = ControllerConnection(
            quorum, timeout_s, CloseOn.REQUEST_AFTER_ELECTION
        )
        self._correlation_id = 0

    def close(self) -> None:
        self._lifecycle.close()
        self._others.close()
        self._forwarded.close()
        self._voter_removals.close()

    async def send(self, request: Message, version: int) -> Message:
        """Send a request to the active controller on behalf of this node itself.

        The request uses the highest API version that both nodes support, but at most `version`.
        """
        key = ApiKey(request.api_key)
        channel = self._lifecycle if key in _LIFECYCLE else self._others
        response = await channel.call(request, response_class(key), version)
        code = getattr(response, "error_code", 0)
        if code:
            raise KafkaError(error_code(code), getattr(response, "error_message", None) or "")
        if isinstance(response, CreateTopicsResponse) and any(
            topic.error_code == ErrorCode.NOT_CONTROLLER for topic in response.topics
        ):
            raise KafkaError(ErrorCode.NOT_CONTROLLER)
        return response

    async def forward(
        self, request: Message, version: int, client_id: str | None, caller: Caller
    ) -> Message:
        """Forward a client's request to the active controller in an Envelope request, and return
        the controller's response, which may contain error codes.

        Raises `UnsupportedApi` or `UnsupportedVersion` if the controller is too old for it.
        """
        key = ApiKey(request.api_key)
        channel = self._voter_removals if key is ApiKey.REMOVE_RAFT_VOTER else self._forwarded
        common = await channel.version_of(key, version)
        if isinstance(request, UpdateFeaturesRequest) and common < _ATOMIC_UPDATES <= version:
            if len(request.feature_updates) > 1 and not request.validate_only:
                raise UnsupportedVersion("it cannot update several features atomically")
            return _with_first_error(
                await self._send_envelope(channel, request, common, client_id, caller)
            )
        return await self._send_envelope(channel, request, common, client_id, caller)

    async def _send_envelope(
        self,
        channel: ControllerConnection,
        request: Message,
        version: int,
        client_id: str | None,
        caller: Caller,
    ) -> Message:
        key = ApiKey(request.api_key)
        self._correlation_id = (self._correlation_id + 1) % _CORRELATION_IDS
        header = RequestHeader(
            request_api_key=key,
            request_api_version=version,
            correlation_id=self._correlation_id,
            client_id=client_id,
        )
        data = encode(header, request_header_version(key, version)) + encode(request, version)
        principal = DefaultPrincipalData(**caller.principal._asdict())
        envelope = EnvelopeRequest(
            request_data=data,
            request_principal=_PRINCIPAL_VERSION + encode(principal, 0),
            client_host_address=_packed(caller.host),
        )
        answer = await channel.call(envelope, EnvelopeResponse, 0)
        if answer.error_code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
            # This node lacks the permission, so the client should not get an authorization error.
            _LOG.error(
                "failed to forward %s to the controller: this node lacks the CLUSTER_ACTION "
                "permission",
                key.name,
            )
            raise KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR)
        if answer.error_code:
            raise KafkaError(error_code(answer.error_code))
        inside = answer.response_data
        assert inside is not None, "a successful Envelope response must contain data"
        _, position = decode(ResponseHeader, response_header_version(key, version), inside)
        return decode(response_class(key), version, inside, position)[0]


def _with_first_error(response: Message) -> Message:
    """Copy a feature's error to the top level, which is all that the client's version has."""
    assert isinstance(response, UpdateFeaturesResponse)
    for result in response.results:
        if result.error_code and not response.error_code:
            response.error_code, response.error_message = result.error_code, result.error_message
    return response


def _packed(host: str) -> bytes:
    """Return an IP address in binary form, without any IPv6 scope such as `%eth0`."""
    plain = host.partition("%")[0].removeprefix(_MAPPED_IPV4)
    family = socket.AF_INET6 if ":" in plain else socket.AF_INET
    return socket.inet_pton(family, plain)
