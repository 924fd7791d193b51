"""Authenticates a new broker connection with SASL (KIP-152), or renews its session (KIP-368)."""

from math import inf
from typing import Final

from minikafka.channel.channel import Channel
from minikafka.channel.errors import UnsupportedApi
from minikafka.channel.sasl_mechanisms import AuthenticationFailed, Exchange
from minikafka.protocol.errors import ErrorCode, error_code
from minikafka.protocol.messages.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse

_RENEWED_AFTER_SHARE: Final = 0.85
_MIN_SESSION_S: Final = 1.0
"""The minimum time between authentications. Brokers reject more frequent re-authentication."""


class SaslNotOffered(AuthenticationFailed):
    """Raised when a client tries SASL authentication on a listener that does not use SASL."""


class MechanismNotEnabled(AuthenticationFailed):
    """The listener does not offer the requested mechanism. `enabled` names those that it offers."""

    def __init__(self, mechanism: str, enabled: list[str]) -> None:
        self.enabled = ", ".join(sorted(enabled))
        super().__init__(
            f"{mechanism} is not enabled on this listener, which offers only {self.enabled}"
        )


class CredentialsRejected(AuthenticationFailed):
    """The broker rejected the client's SASL credentials. The exception carries the broker's error
    message.
    """


async def log_in(channel: Channel, mechanism: str, exchange: Exchange, timeout_s: float) -> float:
    """Authenticate a broker connection with SASL, and return the seconds until it must authenticate
    again.

    The result may be infinite. `timeout_s` applies to each request. Raise AuthenticationFailed if
    authentication is rejected, and another ChannelError if it is interrupted.
    """
    try:
        await _handshake(channel, mechanism, timeout_s)
        lifetime_ms = await _run(exchange, channel, timeout_s)
    except UnsupportedApi as error:
        raise SaslNotOffered("this listener does not use SASL") from error
    if lifetime_ms <= 0:
        return inf
    return max(_MIN_SESSION_S, _RENEWED_AFTER_SHARE * lifetime_ms / 1000)


async def _handshake(channel: Channel, mechanism: str, timeout_s: float) -> None:
    request = SaslHandshakeRequest(mechanism=mechanism)
    response = await channel.call(request, SaslHandshakeResponse, timeout_s)
    if response.error_code == ErrorCode.UNSUPPORTED_SASL_MECHANISM:
        raise MechanismNotEnabled(mechanism, response.mechanisms)
    if response.error_code:
        name = error_code(response.error_code).name
        raise SaslNotOffered(f"{name}: this listener does not use SASL")


async def _run(exchange: Exchange, channel: Channel, timeout_s: float) -> int:
    """Run the SASL exchange, and return the session lifetime in milliseconds (0 if unlimited)."""
    message = next(exchange)
    while True:
        request = SaslAuthenticateRequest(auth_bytes=message)
        response = await channel.call(request, SaslAuthenticateResponse, timeout_s)
        if response.error_code:
            reason = response.error_message or error_code(response.error_code).name
            raise CredentialsRejected(reason)
        try:
            message = exchange.send(bytes(response.auth_bytes))
        except StopIteration:
            return response.session_lifetime_ms
