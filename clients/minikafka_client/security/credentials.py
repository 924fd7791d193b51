"""The credentials with which a client authenticates. Their `repr` never shows a secret."""

from collections.abc import Awaitable, Callable, Mapping
from typing import NamedTuple


class OAuthToken(NamedTuple):
    """An OAuth bearer token, as returned by a `sasl_token_provider`.

    Attributes:
        value: The token.
        expires_in_s: The token's remaining lifetime in seconds. The client reuses the token for 80%
            of this time, or of the time until a JWT's `exp` if that is shorter. With None, it calls
            the provider for every authentication.
        extensions: The SASL extensions of KIP-342, such as `logicalCluster`.
    """

    value: str
    expires_in_s: float | None = None
    extensions: Mapping[str, str] | None = None

    def __repr__(self) -> str:
        return f"OAuthToken(..., expires_in_s={self.expires_in_s})"


type TokenProvider = Callable[[], str | OAuthToken | Awaitable[str | OAuthToken]]
"""The type of `sasl_token_provider`: a plain or async function that returns a token."""


class SaslCredentials(NamedTuple):
    """A SASL mechanism with a user name and password, or OAUTHBEARER with a token provider."""

    mechanism: str
    username: str = ""
    password: str = ""
    token_provider: TokenProvider | None = None

    def __repr__(self) -> str:
        return f"SaslCredentials({self.mechanism!r}, {self.username!r}, ...)"
