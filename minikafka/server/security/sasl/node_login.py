"""Authenticates this node to other nodes, using the credentials in the listener's JAAS entry."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Final

from minikafka.channel.errors import ChannelError
from minikafka.channel.sasl_channel import SaslChannel
from minikafka.channel.sasl_login import log_in
from minikafka.channel.sasl_mechanisms import (
    AuthenticationFailed,
    Exchange,
    oauth_bearer,
    password_exchanges,
)
from minikafka.server.security.sasl.unsecured_tokens import UnsecuredLogin
from minikafka.server.settings.keys.sasl import JWT_RETRIEVER
lazy from minikafka.server.security.sasl.token_retriever import TokenRetriever

if TYPE_CHECKING:
    from minikafka.runtime.clock import WallClock
    from minikafka.runtime.tasks import Scope
    from minikafka.server.security.sasl.configuration import MechanismConfig

logger = logging.getLogger("minikafka.security")

NewExchange = Callable[[], Awaitable[Exchange]]

_WARNING_INTERVAL_S: Final = 10.0


class NodeLogin:
    """Authenticates this node's connections to other nodes with SASL, and re-authenticates them
    before their sessions expire.
    """

    def __init__(self, mechanism: str, new_exchange: NewExchange, scope: Scope) -> None:
        self.mechanism = mechanism
        self.new_exchange = new_exchange
        self._scope = scope
        self._warn_at: dict[tuple[str, int], float] = {}

    async def log_in(self, channel: SaslChannel, timeout_s: float, busy_s: float = 0) -> None:
        """Authenticate this node with SASL on a connection to another node. Raises `ChannelError`
        on failure.

        Each step of the authentication may take up to `timeout_s`. `busy_s` is additional time that
        allows for requests that are already in flight on the connection.
        """
        try:
            exchange = await self.new_exchange()
            renew_after_s = await log_in(channel, self.mechanism, exchange, busy_s + timeout_s)
        except AuthenticationFailed as error:
            self._warn(channel.address, error)
            raise
        if channel.closed is None:
            channel.on_session_end = partial(self._renew_soon, channel, timeout_s)
            channel.begin_session(renew_after_s)

    def _renew_soon(self, channel: SaslChannel, timeout_s: float, busy_s: float) -> None:
        self._scope.spawn(self._renew(channel, timeout_s, busy_s), "re-authenticate")

    async def _renew(self, channel: SaslChannel, timeout_s: float, busy_s: float) -> None:
        try:
            async with asyncio.timeout(busy_s + timeout_s):
                await self.log_in(channel, timeout_s, busy_s)
        except (ChannelError, TimeoutError) as error:
            channel.close(f"re-authentication failed: {str(error) or 'timed out'}")
        except Exception:
            channel.close("re-authentication failed")
            raise

    def _warn(self, address: tuple[str, int], error: AuthenticationFailed) -> None:
        """Log a rate-limited warning about a failed authentication. Without this warning, callers
        would retry silently.
        """
        now = asyncio.get_running_loop().time()
        if now >= self._warn_at.get(address, now):
            self._warn_at[address] = now + _WARNING_INTERVAL_S
            logger.warning(
                "authentication failed at %s:%d with %s: %s", *address, self.mechanism, error
            )


def client_exchange_factory(
    config: MechanismConfig, wall_clock: WallClock, scope: Scope
) -> NewExchange:
    """Return a function that starts a new SASL exchange, in which this node authenticates as a
    client to another node.

    Raises `SecurityConfigError` for invalid options. Missing credentials cause an error only on
    authentication, because a single node never needs to authenticate.
    """
    if config.mechanism != "OAUTHBEARER":
        return _with_password(config)
    if config.own_text("sasl.login.callback.handler.class") == JWT_RETRIEVER:
        return _with_providers_token(config, wall_clock, scope)
    return _with_unsigned_token(config, wall_clock)


def _with_password(config: MechanismConfig) -> NewExchange:
    candidates = (config.options, *(entry.options for entry in config.entries))
    found = next((each for each in candidates if {"username", "password"} <= each.keys()), None)
    exchanges = found and password_exchanges(config.mechanism, found["username"], found["password"])

    async def new_exchange() -> Exchange:
        if not exchanges:
            raise AuthenticationFailed(
                f"the JAAS entry of the listener {config.listener} has no username and password"
            )
        return exchanges()

    return new_exchange


def _with_providers_token(
    config: MechanismConfig, wall_clock: WallClock, scope: Scope
) -> NewExchange:
    retriever = TokenRetriever(config, wall_clock, scope)
    extensions = _extensions(config, "extension_")

    async def new_exchange() -> Exchange:
        return oauth_bearer(await retriever.token(), extensions)

    return new_exchange


def _with_unsigned_token(config: MechanismConfig, wall_clock: WallClock) -> NewExchange:
    try:
        login = UnsecuredLogin(config.options)
    except ValueError:
        raise config.error("a numeric unsecuredLogin option is not a number") from None
    extensions = _extensions(config, "unsecuredLoginExtension_")

    async def new_exchange() -> Exchange:
        return oauth_bearer(login.token(wall_clock.now_ms()), extensions)

    return new_exchange


def _extensions(config: MechanismConfig, prefix: str) -> dict[str, str]:
    return {k.removeprefix(prefix): v for k, v in config.options.items() if k.startswith(prefix)}
