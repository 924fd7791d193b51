"""The connection of this node to the active controller in another process.

It is opened with the first request, kept while the same controller is active, and closed as soon as
the quorum has another one, also while it is being opened: requests in flight then fail at once and
can be sent to the new controller.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, TypeVar

from minikafka.channel.connector import Connector
from minikafka.channel.errors import ConnectFailed
from minikafka.protocol.types import Message

if TYPE_CHECKING:
    from minikafka.channel.channel import Channel
    from minikafka.server.raft_runtime.manager import RaftManager

R = TypeVar("R", bound=Message)


class ControllerConnection:
    """`call` raises ChannelError when no controller is active or it does not answer."""

    def __init__(self, quorum: RaftManager, timeout_s: float) -> None:
        self._quorum = quorum
        self._timeout_s = timeout_s
        self._connecting = asyncio.Lock()
        self._channel: Channel | None = None
        self._connector = Connector(quorum.channel_builder.open)
        self._is_closed = False
        quorum.on_leader_change(lambda leader_id, epoch: self._disconnect("another one leads"))

    async def call(self, request: Message, response: type[R], version: int) -> R:
        """The answer to `request`, sent in `version` or the highest below that both know."""
        channel = await self._connected()
        return await channel.call(request, response, self._timeout_s, at_most=version)

    async def _connected(self) -> Channel:
        async with self._connecting:  # concurrent requests share one connection
            channel = self._channel
            if channel is not None and channel.closed is None:
                return channel
            endpoint = None if self._is_closed else self._quorum.leader_endpoint()
            if endpoint is None:
                raise ConnectFailed("no active controller is known")
            host, port = endpoint
            self._channel = await self._connector.open(
                host, port, client_id=str(self._quorum.node_id), timeout_s=self._timeout_s
            )
            return self._channel

    def close(self) -> None:
        """Fail what is in flight, and all that comes."""
        self._is_closed = True
        self._disconnect("this node stops")

    def _disconnect(self, reason: str) -> None:
        self._connector.cancel(reason)
        if self._channel is not None:
            self._channel.close(reason)
            self._channel = None
