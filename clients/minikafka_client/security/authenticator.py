"""Authenticates a client's broker connections with SASL, and names the option to check after a
failure.
"""

import asyncio
from math import inf
from typing import Final

from minikafka.channel.channel import Channel
from minikafka.channel.errors import ChannelError
from minikafka.channel.sasl_login import (
    CredentialsRejected,
    MechanismNotEnabled,
    SaslNotOffered,
    log_in,
)
from minikafka.channel.sasl_mechanisms import (
    AuthenticationFailed,
    Exchange,
    oauth_bearer,
    password_exchanges,
)
from minikafka_client.errors import NotConnected, SaslError
from minikafka_client.security.credentials import SaslCredentials
from minikafka_client.security.tokens import TokenCache

_RETRY_TOKEN_S: Final = 10.0
"""How long a client that has authenticated before retries rejected tokens. A broker rejects the
tokens of a new signing key until it has fetched that key.
"""
_UNRELATED_AFTER_S: Final = 60.0
"""The pause after which another rejection counts as a new event, and is retried again."""


class Authenticator:
    """Performs SASL authentication for all broker connections of one client."""

    def __init__(self, credentials: SaslCredentials) -> None:
        self._credentials = credentials
        mechanism, username, password, provider = credentials
        self._tokens = None if provider is None else TokenCache(provider)
        self._with_password = password_exchanges(mechanism, username, password)
        self._has_authenticated = False
        self._first_rejected_at = self._last_rejected_at = -inf

    async def authenticate(self, channel: Channel, timeout_s: float) -> float:
        """Authenticate a broker connection with SASL, and return the seconds until it must
        authenticate again.

        The result may be infinite. `timeout_s` applies to each request. Raise SaslError if
        authentication is rejected, and NotConnected if it is interrupted, the OAuth token provider
        fails, or a rejected token is worth a retry.
        """
        mechanism = self._credentials.mechanism
        exchange = await self._new_exchange(timeout_s)
        try:
            renew_after_s = await log_in(channel, mechanism, exchange, timeout_s)
        except SaslNotOffered as error:
            raise SaslError(f"{error}: check the port and security_protocol") from error
        except MechanismNotEnabled as error:
            raise SaslError(
                f"{mechanism} is not enabled: set sasl_mechanism to one of {error.enabled}"
            ) from None
        except CredentialsRejected as error:
            raise self._rejection(str(error)) from None
        except AuthenticationFailed as error:
            raise SaslError(str(error)) from None
        except ChannelError as error:
            raise NotConnected(f"SASL authentication was interrupted ({error})") from error
        self._has_authenticated, self._last_rejected_at = True, -inf
        return renew_after_s

    async def _new_exchange(self, timeout_s: float) -> Exchange:
        if self._tokens is None:
            return self._with_password()
        # Time out before the connection does, so that the error blames a hanging token provider.
        token = await self._tokens.get(0.8 * timeout_s)
        return oauth_bearer(token.value, token.extensions or {})

    def _rejection(self, reason: str) -> SaslError | NotConnected:
        if self._tokens is not None:
            self._tokens.invalidate()
            now = asyncio.get_running_loop().time()
            if now - self._last_rejected_at > _UNRELATED_AFTER_S:
                self._first_rejected_at = now
            self._last_rejected_at = now
            if self._has_authenticated and now - self._first_rejected_at < _RETRY_TOKEN_S:
                return NotConnected(f"the token was rejected ({reason})")
            return SaslError(f"the token was rejected ({reason}): check sasl_token_provider")
        return SaslError(
            f"user {self._credentials.username!r} was rejected ({reason}): "
            "check sasl_username and sasl_password"
        )
