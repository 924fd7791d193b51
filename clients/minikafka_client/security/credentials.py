"""What a client authenticates with. No `repr` here shows a secret."""

from collections.abc import Awaitable, Callable, Mapping
from typing import NamedTuple, TypeAlias


class OAuthToken(NamedTuple):
    """A bearer token. With `expires_in_s` it is reused for most of that time; `extensions` are the
    SASL extensions of KIP-342, such as `logicalCluster`.
    """

    value: str
    expires_in_s: float | None = None
    extensions: Mapping[str, str] | None = None

    def __repr__(self) -> str:
        return f"OAuthToken(..., expires_in_s={self.expires_in_s})"


TokenProvider: TypeAlias = Callable[[], str | OAuthToken | Awaitable[str | OAuthToken]]


class SaslCredentials(NamedTuple):
    """A mechanism with a user and password, or OAUTHBEARER with a token provider."""

    mechanism: str
    username: str = ""
    password: str = ""
    token_provider: TokenProvider | None = None

    def __repr__(self) -> str:
        return f"SaslCredentials({self.mechanism!r}, {self.username!r}, ...)"
