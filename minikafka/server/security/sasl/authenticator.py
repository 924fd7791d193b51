"""The server-side SASL state machine of one connection (Kafka's SaslServerAuthenticator).

    [ApiVersions] → SaslHandshake → SaslAuthenticate … → session [→ SaslHandshake → … (KIP-368)]

After a version 0 handshake, SASL messages are sent as raw frames without a header. Each connection
gets one attempt, and any invalid or out-of-order message closes it.
"""

from collections.abc import Callable, Mapping
from enum import Enum, auto
from math import inf
from typing import Final, NamedTuple

from minikafka.protocol.apis import ApiKey, response_header_version, valid_versions
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.errors import ErrorCode, MalformedMessage
from minikafka.protocol.framing import response_header, split_request
from minikafka.protocol.headers import RequestHeader
from minikafka.protocol.messages.api_versions import ApiVersionsResponse
from minikafka.protocol.messages.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from minikafka.protocol.primitives import uvarint
from minikafka.protocol.principal import KafkaPrincipal
from minikafka.protocol.types import Message
from minikafka.server.security.sasl.mechanism import (
    Authenticated,
    ErrorChallenge,
    SaslAuthenticationError,
    SaslServer,
)

_REAUTHENTICATION_INTERVAL_MS: Final = 1000
_API_VERSIONS_MAX: Final = 4
"""The maximum number of ApiVersions requests that a client may send before it authenticates. A
client needs to repeat the request only if it used an unsupported version.
"""
_SMALL_BYTES: Final = 4096
"""The maximum size of a request header, and of a request body apart from its SASL token. The limit
exists because skipping a large number of tagged fields takes time.
"""
_ANSWERED_MAX_BYTES: Final = 8192
"""The maximum size of an ordinary request that is decoded in order to send an error response."""
_FLEXIBLE_AUTHENTICATE: Final = 2
_HANDSHAKE_KEY: Final = ApiKey.SASL_HANDSHAKE.to_bytes(2)


class Mechanism(NamedTuple):
    """A SASL mechanism that a listener offers. `max_session_ms` is 0 if sessions never expire.
    `users` are those that the settings list, which only PLAIN has.
    """

    new_server: Callable[[], SaslServer]
    max_session_ms: int = 0
    users: frozenset[str] = frozenset()


def is_removed_user(offered: Mapping[str, Mechanism], mechanism: str, user: str) -> bool:
    """Return whether a session's user has authenticated with PLAIN, and no longer could."""
    return mechanism == "PLAIN" and not (mechanism in offered and user in offered[mechanism].users)


class Reply(NamedTuple):
    """The result of processing one client message during SASL authentication.

    Attributes:
        frame: The response to send to the client, if any.
        failure: The reason why the authentication has failed. It is set in at most one reply per
            connection. For an invalid OAuth token, that is the reply with the error challenge.
        is_last: Whether the connection must be closed.
        needs_error_response: Whether the caller must build an ILLEGAL_SASL_STATE response, because
            the request belongs to an ordinary API.
    """

    frame: bytes | None
    failure: str | None = None
    is_last: bool = False
    needs_error_response: bool = False


class _State(Enum):
    HANDSHAKE = auto()
    AUTHENTICATE = auto()
    BARE_TOKENS = auto()
    SESSION = auto()
    REFUSED = auto()


class SaslAuthenticator:
    """Runs the server side of SASL authentication on one connection. `principal` is None until the
    client has authenticated, and `mechanism` is empty until it has chosen one.

    The function `mechanisms` returns the enabled SASL mechanisms. It is called at each handshake,
    because the settings can change. `now_ms` arguments are event loop times.
    """

    def __init__(self, mechanisms: Callable[[], Mapping[str, Mechanism]]) -> None:
        self.principal: KafkaPrincipal | None = None
        self.session_end_ms: float = inf
        self._mechanisms = mechanisms
        self._state = _State.HANDSHAKE
        self._api_versions_left = _API_VERSIONS_MAX
        self.mechanism = ""
        self._max_session_ms = 0
        self._server: SaslServer | None = None
        self._reauthenticated_ms: float = -inf
        self._has_reported_failure = False

    @property
    def has_session(self) -> bool:
        """Whether the client has authenticated and is not re-authenticating.

        This property does not check whether the session has expired.
        """
        return self._state is _State.SESSION

    def admits(self, frame: memoryview, now_ms: int) -> bool:
        """Return whether the broker may handle a request normally. That is the case if the client
        has an unexpired SASL session and the request does not start a re-authentication.

        Otherwise the caller must pass the request to `receive`.
        """
        return (
            self._state is _State.SESSION
            and now_ms < self.session_end_ms
            and not (bytes(frame[:2]) == _HANDSHAKE_KEY and self._may_reauthenticate(now_ms))
        )

    def receive(self, frame: memoryview, now_ms: int, wall_ms: int) -> Reply | None:
        """Process one frame of the authentication exchange and return the reply.

        Return None for an ApiVersions request, which the caller must answer normally. Raises
        `ProtocolError` if the frame is malformed.
        """
        if self._state is _State.REFUSED:
            return self._refuse(
                None,
                "the client attempted re-authentication with a mechanism other than "
                f"{self.mechanism}",
            )
        if self._state is _State.BARE_TOKENS:
            try:
                challenge = self._evaluate(bytes(frame), now_ms, wall_ms)
                return Reply(challenge, self._failure_in(challenge))
            except SaslAuthenticationError as error:
                return self._refuse(None, f"{self.mechanism} with {error}")
        header, start = split_request(frame[:_SMALL_BYTES])
        key, body = header.request_api_key, frame[start:]
        if self._state is _State.SESSION:
            if key != ApiKey.SASL_HANDSHAKE or not self._may_reauthenticate(now_ms):
                return self._refuse(None, f"the session of {self.principal} has expired")
            self._reauthenticated_ms = now_ms
        elif self._state is _State.AUTHENTICATE:
            if key != ApiKey.SASL_AUTHENTICATE:
                return self._out_of_order(header, len(frame))
            return self._authenticate(header, body, now_ms, wall_ms)
        if key == ApiKey.SASL_HANDSHAKE:
            return self._handshake(header, body)
        if key != ApiKey.API_VERSIONS or not self._api_versions_left or len(body) > _SMALL_BYTES:
            return self._refuse(
                None,
                f"the client sent {ApiKey(key).name} before authentication: this listener uses "
                "SASL",
            )
        self._api_versions_left = 0 if _is_known_version(header) else self._api_versions_left - 1
        return None

    def _may_reauthenticate(self, now_ms: int) -> bool:
        return now_ms - self._reauthenticated_ms >= _REAUTHENTICATION_INTERVAL_MS

    def _handshake(self, header: RequestHeader, body: memoryview) -> Reply:
        version, offered = header.request_api_version, self._mechanisms()
        name = decode(SaslHandshakeRequest, version, body)[0].mechanism
        response = SaslHandshakeResponse(mechanisms=list(offered))
        if name not in offered:
            response.error_code = ErrorCode.UNSUPPORTED_SASL_MECHANISM
            reason = f"the mechanism {name[:20]!r} is not enabled"
            return self._refuse(_encoded(header, response), reason)
        if self.principal is not None and name != self.mechanism:
            self._state = _State.REFUSED  # As in Kafka, the connection is closed at its next frame.
        else:
            self._state = _State.AUTHENTICATE if version else _State.BARE_TOKENS
            self.mechanism, self._max_session_ms = name, offered[name].max_session_ms
            self._server = offered[name].new_server()
        return Reply(_encoded(header, response))

    def _authenticate(
        self, header: RequestHeader, body: memoryview, now_ms: int, wall_ms: int
    ) -> Reply:
        token = _token_of(body, header.request_api_version)
        response = SaslAuthenticateResponse()
        try:
            challenge = response.auth_bytes = self._evaluate(token, now_ms, wall_ms)
        except SaslAuthenticationError as error:
            during = "authentication" if self.principal is None else "re-authentication"
            response.error_code = ErrorCode.SASL_AUTHENTICATION_FAILED
            response.error_message = error.client_message or (
                f"Authentication failed during {during} due to invalid credentials with SASL "
                f"mechanism {self.mechanism}"
            )
            return self._refuse(_encoded(header, response), f"{self.mechanism} with {error}")
        if self.has_session and self.session_end_ms != inf:
            response.session_lifetime_ms = int(self.session_end_ms - now_ms)
        return Reply(_encoded(header, response), self._failure_in(challenge))

    def _failure_in(self, challenge: bytes) -> str | None:
        """Return the reason for the failure if `challenge` is an `ErrorChallenge`, or else None.

        The failure is reported now, because the client may never acknowledge the challenge.
        `_refuse` then does not report it again.
        """
        if not isinstance(challenge, ErrorChallenge):
            return None
        self._has_reported_failure = True
        return f"{self.mechanism} with {challenge.reason}"

    def _evaluate(self, token: bytes, now_ms: int, wall_ms: int) -> bytes:
        """Pass a client's SASL message to the selected mechanism, and return the mechanism's reply.
        If this completes the authentication, start the client's session.

        Raises `SaslAuthenticationError` if authentication fails.
        """
        assert self._server is not None, "the handshake must choose a mechanism first"
        outcome = self._server.evaluate(token, wall_ms)
        if not isinstance(outcome, Authenticated):
            return outcome
        before, now = self.principal, outcome.principal
        if before is not None and before.name != now.name:
            raise SaslAuthenticationError(
                f"the credentials of {now} in a session of {before}",
                "Cannot change principals during re-authentication from "
                f"{before.type}.{before.name[:255]}: {now.type}.{now.name[:255]}",
            )
        # The server has the users from the time of the handshake.
        if is_removed_user(self._mechanisms(), self.mechanism, now.name):
            raise SaslAuthenticationError(f"the removed user {now.name!r}")
        lifetime_ms = self._max_session_ms if self._max_session_ms > 0 else inf
        if outcome.expires_wall_ms is not None:
            lifetime_ms = min(lifetime_ms, max(outcome.expires_wall_ms - wall_ms, 0))
        self.principal, self.session_end_ms = now, now_ms + lifetime_ms
        self._state, self._server = _State.SESSION, None
        return outcome.reply

    def _out_of_order(self, header: RequestHeader, size: int) -> Reply:
        key, code = ApiKey(header.request_api_key), ErrorCode.ILLEGAL_SASL_STATE
        reason = f"{key.name} during authentication"
        if not _is_known_version(header):
            return self._refuse(None, reason)
        if key is ApiKey.API_VERSIONS:
            return self._refuse(_encoded(header, ApiVersionsResponse(error_code=code)), reason)
        if key is ApiKey.SASL_HANDSHAKE:
            return self._refuse(_encoded(header, SaslHandshakeResponse(error_code=code)), reason)
        return self._refuse(None, reason)._replace(needs_error_response=size <= _ANSWERED_MAX_BYTES)

    def _refuse(self, frame: bytes | None, reason: str) -> Reply:
        self._state, self._server = _State.REFUSED, None
        return Reply(frame, None if self._has_reported_failure else reason, is_last=True)


def _is_known_version(header: RequestHeader) -> bool:
    lowest, highest = valid_versions(header.request_api_key)
    return lowest <= header.request_api_version <= highest


def _token_of(body: memoryview, version: int) -> bytes:
    """Return the token in a SaslAuthenticate request. Raises `ProtocolError` if it is malformed."""
    may_have_many_tags = version >= _FLEXIBLE_AUTHENTICATE and len(body) > _SMALL_BYTES
    if may_have_many_tags and len(body) - uvarint(body, 1, body[0])[0] > _SMALL_BYTES:
        raise MalformedMessage("SaslAuthenticate request has too much data after its token")
    return bytes(decode(SaslAuthenticateRequest, version, body)[0].auth_bytes)


def _encoded(request: RequestHeader, response: Message) -> bytes:
    key, version = request.request_api_key, request.request_api_version
    header = response_header(request.correlation_id, response_header_version(key, version))
    return header + encode(response, version)
