"""Opens a node's connections to other nodes (Kafka's ChannelBuilders.clientChannelBuilder)."""

from __future__ import annotations

import asyncio
import logging
import ssl
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from minikafka.channel.channel import Channel
from minikafka.channel.connector import NODE_SOFTWARE, connect
from minikafka.channel.errors import ChannelError, ConnectFailed
from minikafka.channel.sasl_channel import SaslChannel
from minikafka.server.security.errors import tls_reason

if TYPE_CHECKING:
    from minikafka.server.security.sasl.node_login import NodeLogin
    from minikafka.server.security.tls.factory import SslFactory

logger = logging.getLogger("minikafka.security")

C = TypeVar("C", bound=Channel)


class ChannelBuilder:
    """Opens connections to one listener of other nodes, with that listener's TLS and SASL settings.

    Replica fetchers, transaction coordinators, the Raft client and the controller channel all use
    it.
    """

    def __init__(self, login: NodeLogin | None = None, tls: SslFactory | None = None) -> None:
        self._login = login
        self._tls = tls
        self._tls_failures: dict[tuple[str, int], str] = {}

    async def open(self, host: str, port: int, *, client_id: str, timeout_s: float) -> Channel:
        """Open a connection to another node, negotiate API versions, and authenticate if the
        listener uses SASL.

        Each step may take up to `timeout_s`. Raises `ConnectFailed` if any step fails.
        """
        if self._login is None:
            return await self._connect(Channel, (host, port), client_id, timeout_s)
        channel = await self._connect(SaslChannel, (host, port), client_id, timeout_s)
        with ExitStack() as on_failure:
            on_failure.callback(channel.close, "authentication did not complete")
            try:
                async with asyncio.timeout(timeout_s):
                    await self._login.log_in(channel, timeout_s)
            except TimeoutError:
                raise ConnectFailed(
                    f"{host}:{port}: authentication timed out after {timeout_s:g} s"
                ) from None
            except ChannelError as error:
                raise ConnectFailed(f"{host}:{port}: {error}") from error
            on_failure.pop_all()
        return channel

    async def _connect(
        self, kind: type[C], address: tuple[str, int], client_id: str, timeout_s: float
    ) -> C:
        new_channel = partial(kind, address, client_id)
        context = None if self._tls is None else self._tls.contexts.client
        try:
            channel = await connect(new_channel, address, timeout_s, NODE_SOFTWARE, context)
        except ConnectFailed as error:
            self._report_tls_failure(address, error)
            raise
        self._tls_failures.pop(address, None)
        return channel

    def _report_tls_failure(self, address: tuple[str, int], error: BaseException) -> None:
        """Log a failed connection attempt if it was caused by a TLS error that differs from the
        last one for this address. Without this message, callers would retry the connection
        silently.
        """
        while not isinstance(error, ssl.SSLError):
            if error.__cause__ is None:
                return
            error = error.__cause__
        reason = tls_reason(error)
        if self._tls_failures.get(address) != reason:
            self._tls_failures[address] = reason
            logger.error("TLS handshake with %s:%d failed: %s", *address, reason)
