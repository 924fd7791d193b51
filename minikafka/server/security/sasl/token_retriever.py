"""Obtains the OAuth tokens with which this node authenticates to other nodes. A token is read from
a file or requested with the client credentials grant (RFC 6749, section 4.4).
"""

from __future__ import annotations

import asyncio
import json
from base64 import b64encode
from typing import TYPE_CHECKING, Final
from urllib.parse import urlencode

from minikafka.channel.sasl_mechanisms import AuthenticationFailed
from minikafka.server.security.sasl.oauthbearer import InvalidToken, time_claim_ms
from minikafka.server.security.sasl.provider import Endpoint
from minikafka.server.security.sasl.unsecured_tokens import read_token
from minikafka.text.text_file import TextFileError, decode_text

if TYPE_CHECKING:
    from minikafka.runtime.clock import WallClock
    from minikafka.runtime.tasks import Scope
    from minikafka.server.security.sasl.configuration import MechanismConfig

_REUSED_SHARE: Final = 0.8
"""The fraction of a token's lifetime during which the node reuses the token.

SASL sessions are renewed later than that, so each renewal gets a new token.
"""
_RETRY_MS: Final = 1000
_ASSERTION_KEYS: Final = (
    "sasl.oauthbearer.assertion.file",
    "sasl.oauthbearer.assertion.private.key.file",
)


class TokenRetriever:
    """Fetches an OAuth token and caches it, so that several connections can share it (Kafka's
    OAuthBearerLoginCallbackHandler).
    """

    def __init__(self, config: MechanismConfig, wall_clock: WallClock, scope: Scope) -> None:
        """Read the token endpoint settings. Raises `SecurityConfigError` if they are invalid."""
        self._endpoint = Endpoint(config, "sasl.oauthbearer.token.endpoint.url")
        self._wall_clock = wall_clock
        self._scope = scope
        self._request = ({}, b"") if self._endpoint.path else _token_request(config)
        self._token = ""
        self._failure = ""
        self._renew_at_ms = self._expires_ms = 0
        self._retrieval: asyncio.Task[None] | None = None

    async def token(self) -> str:
        """Return an unexpired OAuth token for this node, requesting a new token if the cached one
        is due for renewal. The cached token stays in use while the provider is unreachable.

        Raises `AuthenticationFailed` if there is no unexpired token.
        """
        if self._wall_clock.now_ms() >= self._renew_at_ms:
            if self._retrieval is None or self._retrieval.done():
                # Use a separate task, because the provider may take longer than the connection's
                # timeout.
                self._retrieval = self._scope.spawn(self._retrieve(), "get a token")
            await asyncio.wait([self._retrieval], timeout=1 if self._is_valid() else None)
        if not self._is_valid():
            raise AuthenticationFailed(
                f"failed to get a token from {self._endpoint.display_url}: {self._failure}"
            )
        return self._token

    def _is_valid(self) -> bool:
        return self._wall_clock.now_ms() < self._expires_ms

    async def _retrieve(self) -> None:
        try:
            content = await self._endpoint.fetch(*self._request)
            token = (
                decode_text(content) if self._endpoint.path else json.loads(content)["access_token"]
            )
            expires_ms = time_claim_ms(read_token(token.strip())[1], "exp") or 0
            self._token, self._expires_ms = token.strip(), expires_ms
            self._failure = "the token has expired"
        except (OSError, InvalidToken, TextFileError) as error:
            self._failure = str(error)
        except ValueError, LookupError, TypeError, AttributeError, RecursionError:
            self._failure = "the response contains no token"
        else:
            now_ms = self._wall_clock.now_ms()
            self._renew_at_ms = now_ms + int(_REUSED_SHARE * (expires_ms - now_ms))
        self._renew_at_ms = max(self._renew_at_ms, self._wall_clock.now_ms() + _RETRY_MS)


def _token_request(config: MechanismConfig) -> tuple[dict[str, str], bytes]:
    """Return the HTTP headers and body of a client credentials request."""
    for key in _ASSERTION_KEYS:
        if config.value(key):
            raise config.error(f"{key} is not supported; use a client secret or a token file")
    client_id, secret, scope = (
        config.value(key) or config.options.get(option, "").strip()
        for key, option in (
            ("sasl.oauthbearer.client.credentials.client.id", "clientId"),
            ("sasl.oauthbearer.client.credentials.client.secret", "clientSecret"),
            ("sasl.oauthbearer.scope", "scope"),
        )
    )
    if not (client_id and secret):
        raise config.error("the token endpoint needs clientId and clientSecret in the JAAS entry")
    headers = {
        "Authorization": "Basic " + b64encode(f"{client_id}:{secret}".encode()).decode(),
        "Content-Type": "application/x-www-form-urlencoded",
    }
    form = {"grant_type": "client_credentials"} | ({"scope": scope} if scope else {})
    return headers, urlencode(form).encode()
