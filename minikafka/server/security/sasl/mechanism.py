"""The interface and helpers shared by all server-side SASL mechanisms (Java's SaslServer)."""

from typing import NamedTuple, Protocol

from minikafka.protocol.principal import KafkaPrincipal


class Authenticated(NamedTuple):
    """The result of a successful SASL authentication: the client's principal, the last message to
    send to the client, and the time at which the credential expires, if it does.
    """

    principal: KafkaPrincipal
    reply: bytes = b""
    expires_wall_ms: int | None = None


class ErrorChallenge(bytes):
    """A challenge that tells the client that its credentials are invalid. `reason` is for the log.

    The client should acknowledge the challenge, and only then does the authentication fail.
    """

    reason: str


class SaslAuthenticationError(Exception):
    """Raised when a client fails to authenticate. The exception's message is for the log.

    `client_message` is the message for the client, which must not reveal which users exist. If it
    is None, the client gets a generic error. Neither message may contain a secret or an unknown
    user name, which could be a misplaced password.
    """

    def __init__(self, reason: str, client_message: str | None = None) -> None:
        super().__init__(reason)
        self.client_message = client_message


class SaslServer(Protocol):
    """The server side of one SASL exchange."""

    def evaluate(self, message: bytes, wall_ms: int) -> bytes | Authenticated:
        """Process a client message, and return either the next challenge or the final result.

        Raises `SaslAuthenticationError` if authentication fails.
        """
        ...


def require_matching_authorization_id(authorization_id: str, user: str) -> None:
    """Reject a client that asks to act as another user, which SASL would otherwise allow."""
    if authorization_id not in ("", user):
        raise SaslAuthenticationError(
            f"an authorization id that differs from the user {user!r}",
            "Authentication failed: Client requested an authorization id that is different from "
            "username",
        )


def unescape_name(sasl_name: str) -> str:
    """Decode the escapes in a user name from a SCRAM or OAUTHBEARER message (RFC 5801)."""
    return sasl_name.replace("=2C", ",").replace("=3D", "=")
