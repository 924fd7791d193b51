"""Opens a node's connections to other nodes (Kafka: ChannelBuilders.clientChannelBuilder)."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import ExitStack

from minikafka.channel.channel import Channel
from minikafka.channel.connector import open_channel
from minikafka.channel.errors import ChannelError, ConnectFailed

Login = Callable[[Channel, float], Awaitable[None]]
"""Logs in on a channel whose versions are agreed, within so many seconds. Raises ChannelError."""


class ChannelBuilder:
    """Every channel from this node to one listener of the others is opened here: those of replica
    fetchers and transaction coordinators, of the quorum, and to the active controller.
    """

    def __init__(self, login: Login | None = None) -> None:
        self._login = login

    async def open(self, host: str, port: int, *, client_id: str, timeout_s: float) -> Channel:
        """Connect, agree on versions and log in, each within `timeout_s`. Raises ConnectFailed."""
        channel = await open_channel(host, port, client_id=client_id, timeout_s=timeout_s)
        if self._login is None:
            return channel
        with ExitStack() as on_failure:
            on_failure.callback(channel.close, "not logged in")
            try:
                async with asyncio.timeout(timeout_s):
                    await self._login(channel, timeout_s)
            except TimeoutError:
                raise ConnectFailed(f"{host}:{port}: no login in {timeout_s:g} s") from None
            except ChannelError as error:
                raise ConnectFailed(f"{host}:{port}: {error}") from error
            on_failure.pop_all()
        return channel
