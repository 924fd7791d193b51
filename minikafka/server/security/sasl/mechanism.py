"""What the server's sides of all mechanisms have in common (Java: SaslServer)."""

from typing import NamedTuple, Protocol

from minikafka.protocol.principal import KafkaPrincipal


class Authenticated(NamedTuple):
    """The end of an exchange: its last `reply`, and when the credential ends, if it does."""

    principal: KafkaPrincipal
    reply: bytes = b""
    expires_wall_ms: int | None = None


class LoginRefused(Exception):
    """The text is for the log. The client is `told` less, for it must not learn which users exist;
    with None, only that its credentials are invalid.

    Neither holds a secret, nor a name that is unknown here: that may be a misplaced password.
    """

    def __init__(self, reason: str, told: str | None = None) -> None:
        super().__init__(reason)
        self.told = told


class SaslServer(Protocol):
    """One exchange."""

    def evaluate(self, message: bytes, wall_ms: int) -> bytes | Authenticated:
        """The challenge to the client's next message, or who it is. Raises LoginRefused."""
        ...


def require_own_identity(authorization_id: str, user: str) -> None:
    """Nobody acts as another, as SASL would allow. Raises LoginRefused."""
    if authorization_id not in ("", user):
        raise LoginRefused(
            f"{user!r} wants to act as another",
            "Authentication failed: Client requested an authorization id that is different from "
            "username",
        )


def unescape_name(sasl_name: str) -> str:
    """A name in SCRAM's messages and in the header of OAUTHBEARER (RFC 5801)."""
    return sasl_name.replace("=2C", ",").replace("=3D", "=")
