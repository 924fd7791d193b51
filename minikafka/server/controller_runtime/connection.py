"""This node's network connection to the active controller in another process.

The first request opens the connection. By default, it is closed as soon as the quorum leader
changes, even while it is still being opened. Requests in flight then fail immediately and can be
resent to the new controller.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final, TypeVar

from minikafka.channel.connector import Connector
from minikafka.channel.errors import ConnectFailed
from minikafka.protocol.types import Message

if TYPE_CHECKING:
    from minikafka.channel.channel import Channel
    from minikafka.server.raft_runtime.manager import RaftManager

R = TypeVar("R", bound=Message)

_LEADER_CHANGED: Final = "the active controller changed"


class ControllerConnection:
    """A connection to the active controller that is reopened on demand.

    `call` raises `ChannelError` if no controller is active or the controller does not respond.
    With `waits_for_former_leader`, a request that was sent before a leader change can still get its
    response, because the connection stays open until the next request.
    """

    def __init__(
        self, quorum: RaftManager, timeout_s: float, *, waits_for_former_leader: bool = False
    ) -> None:
        self._quorum = quorum
        self._timeout_s = timeout_s
        self._connecting = asyncio.Lock()
        self._channel: Channel | None = None
        self._connector = Connector(quorum.channel_builder.open)
        self._is_closed = False
        self._waits_for_former_leader = waits_for_former_leader
        self._is_outdated = False
        quorum.on_leader_change(lambda leader_id, epoch: self._leader_changed())

    async def call(self, request: Message, response: type[R], version: int) -> R:
        """Send `request` to the active controller and return the response.

        The request uses the highest API version that both nodes support, but at most `version`.
        """
        channel = await self._connected()
        return await channel.call(request, response, self._timeout_s, at_most=version)

    async def _connected(self) -> Channel:
        async with self._connecting:  # Concurrent requests share one connection.
            if self._is_outdated:
                self._is_outdated = False
                self._disconnect(_LEADER_CHANGED)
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
        """Close the connection to the active controller, and fail all pending and future
        requests.
        """
        self._is_closed = True
        self._disconnect("this node is shutting down")

    def _leader_changed(self) -> None:
        if self._waits_for_former_leader:
            self._is_outdated = True
            self._connector.cancel(_LEADER_CHANGED)
        else:
            self._disconnect(_LEADER_CHANGED)

    def _disconnect(self, reason: str) -> None:
        self._connector.cancel(reason)
        if self._channel is not None:
            self._channel.close(reason)
            self._channel = None
