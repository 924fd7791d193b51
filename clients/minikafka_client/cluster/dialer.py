"""Opens a connection to an address: TCP, TLS, ApiVersions, SASL. Says why if it cannot."""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from typing import Final

from minikafka import __version__
from minikafka.channel.connector import connect
from minikafka.channel.errors import ChannelError
from minikafka_client.cluster.client_channel import ClientChannel, Traffic
from minikafka_client.cluster.lifetime import Lifetime
from minikafka_client.cluster.reachability import Address, Reachability
from minikafka_client.config import ClientConfig
from minikafka_client.errors import AuthenticationError, ClientError, NotConnected
from minikafka_client.observability.metrics import Metrics
from minikafka_client.security.diagnosis import diagnose

logger = logging.getLogger("minikafka_client")

SOFTWARE: Final = ("minikafka-client", __version__)
_PROBE_INTERVAL_S: Final = 10.0


class Dialer:
    """Opens a client's connections, keeps them authenticated, and reports to `reachability`."""

    def __init__(
        self, config: ClientConfig, lifetime: Lifetime, reachability: Reachability, metrics: Metrics
    ) -> None:
        self._config = config
        self._lifetime = lifetime
        self._reachability = reachability
        self._authenticator = config.security.authenticator()
        self._probed: set[Address] = set()
        self._traffic = Traffic(metrics)
        self._created = metrics.counter("connection-creation-total")
        self._failed = metrics.counter("connection-error-total")
        self._rejected = metrics.counter("failed-authentication-total")
        self._renewed = metrics.counter("successful-reauthentication-total")

    async def dial(self, address: Address, label: str) -> ClientChannel:
        """A channel that is ready for requests; `label` names the address in messages.

        Raises NotConnected, AuthenticationError.
        """
        self._reachability.trying(address, label)
        try:
            channel = await self._connect(address)
            await self._authenticate(channel)
        except (NotConnected, AuthenticationError) as error:
            (self._failed if error.retriable else self._rejected).value += 1
            self._reachability.failed(address, str(error))
            raise type(error)(f"{label}: {error}") from error.__cause__
        self._reachability.reached(address)
        self._created.value += 1
        return channel

    async def _connect(self, address: Address) -> ClientChannel:
        config = self._config
        new_channel = partial(ClientChannel, address, config.client_id, self._traffic)
        tls = config.security.tls
        try:
            return await connect(new_channel, address, config.connect_timeout_s, SOFTWARE, tls)
        except ChannelError as error:
            raise diagnose(error, address, uses_tls=tls is not None) from error

    async def _authenticate(self, channel: ClientChannel, busy_s: float = 0) -> None:
        if self._authenticator is None:
            return
        timeout_s = busy_s + self._config.connect_timeout_s
        try:
            renew_after_s = await self._authenticator.authenticate(channel, timeout_s)
        except BaseException:
            channel.close("not authenticated")
            raise
        channel.on_session_end = partial(self._renew_soon, channel)
        channel.begin_session(renew_after_s)

    def _renew_soon(self, channel: ClientChannel, busy_s: float) -> None:
        self._lifetime.spawn(self._renew(channel, busy_s), "re-authenticate")

    async def _renew(self, channel: ClientChannel, busy_s: float) -> None:
        try:
            await self._authenticate(channel, busy_s)
        except ClientError as error:
            # If the cause lasts, the next connection raises it to the caller.
            logger.warning("%s:%d: re-authentication failed: %s", *channel.address, error)
        else:
            self._renewed.value += 1

    def probe_soon(self, address: Address, label: str) -> None:
        """Tell a slow request from a frozen or vanished broker, which closes no connection: a live
        one answers on a new connection at once.
        """
        if address not in self._probed and not self._lifetime.closed:
            self._probed.add(address)
            self._lifetime.spawn(self._probe(address, label), "probe")

    async def _probe(self, address: Address, label: str) -> None:
        self._reachability.trying(address, label)
        try:
            (await self._connect(address)).close()
        except ClientError as error:
            self._reachability.failed(address, str(error))
        else:
            self._reachability.reached(address)
        await asyncio.sleep(_PROBE_INTERVAL_S)
        self._probed.discard(address)
