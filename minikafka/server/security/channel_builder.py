"""Opens a node's connections to other nodes (Kafka's ChannelBuilders.clientChannelBuilder)."""

from __future__ import annotations

import asyncio
import logging
import ssl
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING

from minikafka.channel.channel import Channel
from minikafka.channel.connector import NODE_SOFTWARE, connect, find_ips
from minikafka.channel.errors import ChannelError, ConnectFailed, LookupFailed, WrongNode
from minikafka.channel.sasl_channel import SaslChannel
from minikafka.server.security.errors import tls_reason

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.channel.identity import ExpectedNode
    from minikafka.server.security.sasl.node_login import NodeLogin
    from minikafka.server.security.tls.factory import SslFactory

logger = logging.getLogger("minikafka.security")
connection_logger = logging.getLogger("minikafka.connections")

_SLOW_LOOKUP_S = 2.0
_REPORT_AGAIN_AFTER_S = 60.0


class ChannelBuilder:
    """Opens connections to one listener of other nodes, with that listener's TLS and SASL settings.

    Replica fetchers, transaction coordinators, the Raft client and the controller channel all use
    it.
    """

    def __init__(self, login: NodeLogin | None = None, tls: SslFactory | None = None) -> None:
        self._login = login
        self._tls = tls
        self._tls_failures: dict[tuple[str, int], str] = {}
        self._reported_at: dict[tuple[tuple[str, int], str], float] = {}

    async def open(
        self,
        host: str,
        port: int,
        *,
        client_id: str,
        timeout_s: float,
        expected: ExpectedNode | None = None,
        on_wrong_node: Callable[[], None] = lambda: None,
    ) -> Channel:
        """Open a connection to another node, negotiate API versions, and authenticate if the
        listener uses SASL.

        Each step after the lookup of the name may take up to `timeout_s`. Raises `ConnectFailed` if
        any step fails, or if another node than the `expected` one answers. If only a later response
        shows that, the channel calls `on_wrong_node` and closes. The channel is still open when
        this method returns, so the caller can submit requests at once.
        """
        try:
            channel = await self._open((host, port), client_id, timeout_s, expected, on_wrong_node)
        except ConnectFailed:
            raise
        except Exception as error:  # An address or a peer's bytes must not stop this node.
            connection_logger.exception("connection to %s:%d failed", host, port)
            raise ConnectFailed(f"{host}:{port}: {error!r}") from error
        if channel.closed is not None:  # Bad bytes can arrive together with the last response.
            raise ConnectFailed(str(channel.closed))
        return channel

    async def _open(
        self,
        address: tuple[str, int],
        client_id: str,
        timeout_s: float,
        expected: ExpectedNode | None,
        on_wrong_node: Callable[[], None],
    ) -> Channel:
        host, port = address
        if self._login is None:
            return await self._connect(
                Channel, address, client_id, timeout_s, expected, on_wrong_node
            )
        channel = await self._connect(
            SaslChannel, address, client_id, timeout_s, expected, on_wrong_node
        )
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

    async def _connect[C: Channel](
        self,
        kind: type[C],
        address: tuple[str, int],
        client_id: str,
        timeout_s: float,
        expected: ExpectedNode | None,
        on_wrong_node: Callable[[], None],
    ) -> C:
        def report_wrong_node(reason: str) -> None:
            self._report(address, reason)
            on_wrong_node()

        new_channel = partial(kind, address, client_id)
        context = None if self._tls is None else self._tls.contexts.client
        try:
            ips = await self._find_ips(address)
            channel = await connect(
                new_channel, address, timeout_s, NODE_SOFTWARE, context, ips=ips, expected=expected
            )
        except (LookupFailed, WrongNode) as error:
            self._report(address, str(error).removeprefix(f"{address[0]}:{address[1]}: "))
            raise
        except ConnectFailed as error:
            self._report_tls_failure(address, error)
            raise
        self._tls_failures.pop(address, None)
        channel.on_wrong_node = report_wrong_node
        return channel

    async def _find_ips(self, address: tuple[str, int]) -> list[str]:
        problem = f"the lookup of the host name takes more than {_SLOW_LOOKUP_S:g} s"
        loop = asyncio.get_running_loop()
        timer = loop.call_later(_SLOW_LOOKUP_S, self._report, address, problem)
        try:
            return await find_ips(address)
        finally:
            timer.cancel()

    def _report(self, address: tuple[str, int], problem: str) -> None:
        """Log a problem with an address or its name, unless it has just been logged."""
        now = asyncio.get_running_loop().time()
        self._reported_at = {
            key: at for key, at in self._reported_at.items() if now - at < _REPORT_AGAIN_AFTER_S
        }
        if (address, problem) not in self._reported_at:
            self._reported_at[address, problem] = now
            connection_logger.warning("connection to %s:%d: %s", *address, problem)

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
