"""Calls the application's token provider, no more often than needed."""

import asyncio
import inspect
from typing import Final

from minikafka_client.errors import NotConnected, SaslError
from minikafka_client.security.credentials import OAuthToken, TokenProvider

_REUSED_SHARE: Final = 0.8
"""Of a token's lifetime. Sessions are renewed later than that, and so get a new token."""


class TokenCache:
    """The current token; concurrent callers wait for one call of the provider."""

    def __init__(self, provider: TokenProvider) -> None:
        self._provider = provider
        self._runs_on_loop = inspect.iscoroutinefunction(provider)
        self._lock = asyncio.Lock()
        self._token: OAuthToken | None = None
        self._stale_at = 0.0

    async def get(self, timeout_s: float) -> OAuthToken:
        """Raises NotConnected if the provider fails, since an identity service may come back, and
        SaslError if it returns no token.
        """
        try:
            async with asyncio.timeout(timeout_s), self._lock:
                now = asyncio.get_running_loop().time()
                if self._token is None or now >= self._stale_at:
                    self._token = _checked(await self._call())
                    self._stale_at = now + _REUSED_SHARE * (self._token.expires_in_s or 0)
                return self._token
        except SaslError:
            raise
        except Exception as error:
            raise NotConnected(f"the token provider failed: {error!r}") from error

    async def _call(self) -> object:
        """A plain function runs in a thread, since those that fetch tokens block."""
        if self._runs_on_loop:
            result = self._provider()
        else:
            try:
                result = await asyncio.to_thread(self._provider)
            except RuntimeError as error:
                if "event loop" not in str(error):
                    raise
                self._runs_on_loop = True  # it makes a task or a future
                result = self._provider()
        return await result if inspect.isawaitable(result) else result

    def invalidate(self) -> None:
        """The token was rejected."""
        self._token = None


def _checked(result: object) -> OAuthToken:
    token = OAuthToken(result) if isinstance(result, str) else result
    if not isinstance(token, OAuthToken):
        raise SaslError(
            f"the token provider returned {type(result).__name__}, not str or OAuthToken"
        )
    token = token._replace(value=token.value.strip())  # one from a file ends with a newline
    if not (token.value and token.value.isascii() and token.value.isprintable()):
        raise SaslError("the token provider returned a token that is empty or not printable ASCII")
    return token
