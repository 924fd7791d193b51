"""Opens a node's connections to other nodes (Kafka: ChannelBuilders.clientChannelBuilder)."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING

from minikafka.channel.channel import Channel
from minikafka.channel.connector import NODE_SOFTWARE, connect, open_channel
from minikafka.channel.errors import ChannelError, ConnectFailed
from minikafka.channel.sasl_channel import SaslChannel

if TYPE_CHECKING:
    from minikafka.security.sasl.node_login import NodeLogin


class ChannelBuilder:
    """Every channel from this node to one listener of the others is opened here: those of replica
    fetchers and transaction coordinators, of the quorum, and to the active controller.
    """

    def __init__(self, login: NodeLogin | None = None) -> None:
        self._login = login

    async def open(self, host: str, port: int, *, client_id: str, timeout_s: float) -> Channel:
        """Connect, agree on versions and log in, each within `timeout_s`. Raises ConnectFailed."""
        if self._login is None:
            return await open_channel(host, port, client_id=client_id, timeout_s=timeout_s)
        new_channel = partial(SaslChannel, (host, port), client_id)
        channel = await connect(new_channel, (host, port), timeout_s, NODE_SOFTWARE, None)
        with ExitStack() as on_failure:
            on_failure.callback(channel.close, "not logged in")
            try:
                async with asyncio.timeout(timeout_s):
                    await self._login.log_in(channel, timeout_s)
            except TimeoutError:
                raise ConnectFailed(f"{host}:{port}: no login in {timeout_s:g} s") from None
            except ChannelError as error:
                raise ConnectFailed(f"{host}:{port}: {error}") from error
            on_failure.pop_all()
        return channel
