"""Sends HTTP requests to a schema registry, with authentication, failover and retries.

Requests are rare because their results are cached, so connections are not reused.
"""

import asyncio
import json
import logging
from base64 import b64encode
from collections.abc import Iterable, Mapping
from itertools import count
from typing import Any, Final
from urllib.parse import SplitResult, unquote, urlsplit

from minikafka.channel.backoff import Backoff
from minikafka.runtime.entropy import random_source
from minikafka_client.errors import ClientError, ConfigError, SchemaRegistryError
from minikafka_client.extras import requires_extra
from minikafka_client.security.credentials import TokenProvider
from minikafka_client.security.settings import TlsOptions, tls_context
from minikafka_client.security.tokens import TokenCache

with requires_extra("schema-registry"):
    import aiohttp

logger = logging.getLogger("minikafka_client")

_MEDIA_TYPE: Final = "application/vnd.schemaregistry.v1+json"
_RESPONSE_MAX_BYTES: Final = 32 << 20
_RETRIABLE_STATUSES: Final = (408, 429, 500, 502, 503, 504)
_UNAUTHORIZED: Final = 401
_NOT_FOUND: Final = 404


class Transport:
    """Sends HTTP requests to a schema registry that may have several URLs.

    Each request goes first to the URL that responded most recently, and fails over to the other
    URLs.
    """

    def __init__(
        self,
        urls: str | Iterable[str],
        basic_auth: tuple[str, str] | None,
        bearer_token: str | TokenProvider | None,
        headers: Mapping[str, str],
        timeout_s: float,
        tls: TlsOptions,
    ) -> None:
        self._urls = [_parse(url) for url in (urls.split(",") if isinstance(urls, str) else urls)]
        if not self._urls:
            raise ConfigError("no schema registry URL was given")
        if basic_auth is not None and (bearer_token is not None or isinstance(basic_auth, str)):
            raise ConfigError("pass either basic_auth=(user, password) or bearer_token")
        self._headers = {
            "Accept": f"{_MEDIA_TYPE}, application/json",
            "Content-Type": _MEDIA_TYPE,
            **headers,
        }
        if basic_auth is not None:
            self._headers["Authorization"] = _basic(*basic_auth)
        if isinstance(bearer_token, str):
            self._headers["Authorization"] = f"Bearer {bearer_token.strip()}"
        self._tokens = TokenCache(bearer_token) if callable(bearer_token) else None
        self._tls = tls_context(tls) if any(url.scheme == "https" for url in self._urls) else None
        self._timeout_s = timeout_s
        self._preferred = 0

    @property
    def address_count(self) -> int:
        return len(self._urls)

    async def request(self, method: str, path: str, body: str | None = None) -> Any:
        """Send an HTTP request to the schema registry, with retries, and return the parsed JSON
        response.

        Raise SchemaRegistryError if the request is rejected or the timeout expires.
        """
        failures: dict[int, SchemaRegistryError] = {}
        try:
            async with asyncio.timeout(self._timeout_s):
                return await self._try_each_url(method, path, body, failures)
        except TimeoutError:
            text = "; ".join(map(str, failures.values())) or "no answer from the schema registry"
            status = next((each.status for each in failures.values() if each.status), None)
            text = f"{text} (tried for {self._timeout_s:g} s)"
            raise SchemaRegistryError(text, status, retriable=True) from None

    async def _try_each_url(
        self, method: str, path: str, body: str | None, failures: dict[int, SchemaRegistryError]
    ) -> Any:
        backoff = Backoff(random_source(), 100, 1000)
        for attempt in count(self._preferred):
            index = attempt % len(self._urls)
            if index in failures:
                await asyncio.sleep(backoff.next_delay_s())
            try:
                document = await self._attempt(self._urls[index], method, path, body)
            except SchemaRegistryError as error:
                if error.status == _NOT_FOUND:
                    # The next node may already have replicated the schema.
                    self._preferred = index + 1
                if not error.retriable:
                    raise
                if index not in failures:
                    logger.warning("%s; trying again", error)
                failures[index] = error
            else:
                self._preferred = index
                return document
        raise AssertionError("count() does not end")

    async def _attempt(self, url: SplitResult, method: str, path: str, body: str | None) -> Any:
        target = f"{url.scheme}://{url.netloc.rpartition('@')[2]}{url.path.rstrip('/')}{path}"
        where = f"schema registry: {method} {target}"
        # Each URL gets a share of the time, so that an unresponsive one leaves time for the others.
        share_s = 0.9 * self._timeout_s / len(self._urls)
        try:
            headers = await self._headers_for(url, share_s)
            async with asyncio.timeout(share_s):
                status, content = await self._exchange(method, target, headers, body)
        except ClientError as error:
            raise SchemaRegistryError(f"{where}: {error}", retriable=error.retriable) from error
        except aiohttp.ClientSSLError as error:
            raise SchemaRegistryError(f"{where}: {error}: see ssl_cafile, ssl_certfile") from error
        except (aiohttp.ClientError, OSError) as error:
            raise SchemaRegistryError(
                f"{where}: {str(error) or 'no answer'}", retriable=True
            ) from error
        if status == _UNAUTHORIZED and self._tokens is not None:
            self._tokens.invalidate()
        return _read_response(where, status, content)

    async def _headers_for(self, url: SplitResult, timeout_s: float) -> dict[str, str]:
        headers = dict(self._headers)
        if self._tokens is not None:
            headers["Authorization"] = f"Bearer {(await self._tokens.get(timeout_s)).value}"
        elif url.username:
            headers["Authorization"] = _basic(unquote(url.username), unquote(url.password or ""))
        return headers

    async def _exchange(
        self, method: str, target: str, headers: Mapping[str, str], body: str | None
    ) -> tuple[int, bytearray]:
        tls = True if self._tls is None else self._tls
        async with (
            aiohttp.ClientSession(headers=headers) as session,
            session.request(method, target, data=body, ssl=tls, allow_redirects=False) as response,
        ):
            content = bytearray()
            async for chunk in response.content.iter_any():
                content += chunk
                if len(content) > _RESPONSE_MAX_BYTES:
                    raise SchemaRegistryError(
                        f"the response is larger than {_RESPONSE_MAX_BYTES} bytes"
                    )
            return response.status, content


def _read_response(where: str, status: int, content: bytearray) -> Any:
    try:
        document = json.loads(content)
    except ValueError, RecursionError:
        document = None
    if status < 300 and document is not None:
        return document
    fields = document if isinstance(document, dict) else {}
    message = fields.get("message") or "the response is not from a schema registry"
    if status == _NOT_FOUND and fields.get("error_code") in (None, _NOT_FOUND):
        message = f"{message}: check the registry's URL"
    if status == _UNAUTHORIZED:
        message = f"{fields.get('message', 'Unauthorized')}: check basic_auth or bearer_token"
    raise SchemaRegistryError(
        f"{where}: HTTP {status}: {message}",
        status,
        fields.get("error_code"),
        retriable=status in _RETRIABLE_STATUSES,
    )


def _parse(text: str) -> SplitResult:
    try:
        url = urlsplit(text.strip())
        is_valid = url.scheme in ("http", "https") and url.hostname and url.port != 0
    except ValueError:
        is_valid = False
    if not is_valid:  # The message omits the URL, which may contain a password.
        raise ConfigError("a schema registry URL must have the form http[s]://host[:port][/path]")
    return url


def _basic(user: str, password: str) -> str:
    return "Basic " + b64encode(f"{user}:{password}".encode()).decode()
