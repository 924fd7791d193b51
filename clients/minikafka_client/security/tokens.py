"""Calls the application's OAuth token provider and caches the token."""

import asyncio
import inspect
import logging
from typing import Final

from minikafka_client.errors import NotConnected, SaslError
from minikafka_client.security.credentials import OAuthToken, TokenProvider

logger = logging.getLogger("minikafka_client")

_REUSED_SHARE: Final = 0.8
"""The fraction of a token's lifetime for which the client reuses the token. A SASL session is
renewed after a larger fraction, so the renewal gets a new token.
"""
_RETRY_PROVIDER_S: Final = 1.0


class TokenCache:
    """Caches the OAuth token from the application's token provider. Concurrent callers wait for the
    same call of the provider.
    """

    def __init__(self, provider: TokenProvider) -> None:
        self._provider = provider
        self._runs_on_loop = inspect.iscoroutinefunction(provider)
        self._lock = asyncio.Lock()
        self._token: OAuthToken | None = None
        self._renew_at = self._stale_at = 0.0

    async def get(self, timeout_s: float) -> OAuthToken:
        """Return the cached OAuth token, or get a new one from the application's token provider if
        none is cached or it is close to expiry.

        Raise NotConnected, which is retriable, if the provider fails or times out and no token is
        left, because an identity service may recover. Raise SaslError if the provider returns
        something other than a token.
        """
        now = asyncio.get_running_loop().time
        try:
            async with asyncio.timeout(timeout_s), self._lock:
                asked_at = now()
                if self._token is None or asked_at >= self._renew_at:
                    previous, self._token = self._token, _checked(await self._call())
                    # If an early renewal returns the same token, the next call must ask again.
                    if (
                        asked_at >= self._stale_at
                        or not previous
                        or previous.value != self._token.value
                    ):
                        reused_s = _REUSED_SHARE * (self._token.expires_in_s or 0)
                        self._renew_at = self._stale_at = asked_at + reused_s
                return self._token
        except SaslError:
            raise
        except Exception as error:
            if self._token is None or now() >= self._stale_at:
                raise NotConnected(f"the token provider failed: {error!r}") from error
            logger.warning("the token provider failed, so its last token is reused: %r", error)
            self._renew_at = min(now() + _RETRY_PROVIDER_S, self._stale_at)
            return self._token

    def renew_before(self, session_s: float) -> None:
        """Get a new token for the renewal of a SASL session that is due in `session_s` seconds.

        The session may end because the token does, whatever lifetime the provider has stated. It
        may also end at the broker's own limit, so the token is kept in case the provider fails.
        """
        due_at = asyncio.get_running_loop().time() + session_s
        self._renew_at = min(self._renew_at, due_at)

    async def _call(self) -> object:
        """Call the application's OAuth token provider and return its result.

        A synchronous provider runs in a thread, because it may block, unless it turns out to need
        the event loop.
        """
        if self._runs_on_loop:
            result = self._provider()
        else:
            try:
                result = await asyncio.to_thread(self._provider)  # noqa: TID251  # The provider may block.
            except RuntimeError as error:
                if "event loop" not in str(error):
                    raise
                # The provider needs the event loop, for example to create a task or a future.
                self._runs_on_loop = True
                result = self._provider()
        return await result if inspect.isawaitable(result) else result

    def invalidate(self) -> None:
        """Discard the cached OAuth token. Call this after the server has rejected the token."""
        self._token = None


def _checked(result: object) -> OAuthToken:
    token = OAuthToken(result) if isinstance(result, str) else result
    if not isinstance(token, OAuthToken):
        raise SaslError(
            f"the token provider returned {type(result).__name__}, not str or OAuthToken"
        )
    # A token that was read from a file ends with a newline.
    token = token._replace(value=token.value.strip())
    if not (token.value and token.value.isascii() and token.value.isprintable()):
        raise SaslError("the token provider returned a token that is empty or not printable ASCII")
    return token
