"""This node's network connection to the active controller in another process.

The first request opens the connection. A change of the quorum leader or of its address closes it,
even while it is still being opened. Requests in flight then fail and can be resent.
"""

from __future__ import annotations

import asyncio
from enum import Enum, auto
from functools import partial
from typing import TYPE_CHECKING, Final

from minikafka.channel.connector import Connector
from minikafka.channel.errors import ConnectFailed
from minikafka.channel.identity import ExpectedNode
from minikafka.protocol.types import Message

if TYPE_CHECKING:
    from minikafka.channel.channel import Channel
    from minikafka.server.raft_runtime.manager import RaftManager


_LEADER_CHANGED: Final = "the active controller changed"


class CloseOn(Enum):
    """The event at which a connection to the controller gives up its requests in flight."""

    SUSPICION = auto()
    """This node has lost contact with the leader. This suits requests that are safe to repeat."""
    ELECTION = auto()
    """This node knows the leader of a later epoch. Until then, the controller may just be slow."""
    REQUEST_AFTER_ELECTION = auto()
    """The next request is sent after an election, so the former leader can still respond."""


class ControllerConnection:
    """A connection to the active controller that is reopened on demand.

    `call` raises `ChannelError` if no controller is active or the controller does not respond.
    """

    def __init__(self, quorum: RaftManager, timeout_s: float, close_on: CloseOn) -> None:
        self._quorum = quorum
        self._timeout_s = timeout_s
        self._connecting = asyncio.Lock()
        self._channel: Channel | None = None
        self._connector = Connector(self._open)
        self._is_closed = False
        self._close_on = close_on
        self._epoch = -1
        """The quorum's epoch when the connection was opened."""
        self._endpoint: tuple[str, int] | None = None
        quorum.on_leader_change(self._leader_changed)

    async def call[R: Message](self, request: Message, response: type[R], version: int) -> R:
        """Send `request` to the active controller and return the response.

        The request uses the highest API version that both nodes support, but at most `version`.
        """
        channel = await self._connected()
        return await channel.call(request, response, self._timeout_s, at_most=version)

    async def version_of(self, api_key: int, at_most: int) -> int:
        """Return the highest version of an API that both nodes support, up to `at_most`."""
        return (await self._connected()).version_of(api_key, at_most)

    async def _connected(self) -> Channel:
        async with self._connecting:  # Concurrent requests share one connection.
            endpoint = None if self._is_closed else self._quorum.leader_endpoint()
            if endpoint is None:
                raise ConnectFailed("no active controller is known")
            if (self._epoch, self._endpoint) != (self._quorum.leader_epoch, endpoint):
                self._epoch, self._endpoint = self._quorum.leader_epoch, endpoint
                self._disconnect(_LEADER_CHANGED)
            channel = self._channel
            if channel is not None and channel.closed is None:
                return channel
            host, port = endpoint
            leader = ExpectedNode(
                self._quorum.cluster_id, self._quorum.leader_id, is_controller=True
            )
            self._channel = await self._connector.open(
                host,
                port,
                client_id=str(self._quorum.node_id),
                timeout_s=self._timeout_s,
                expected=leader,
            )
            # An AlterPartition that arrived after its retry was refused could still succeed, and
            # add a follower to the ISR that the high watermark no longer waits for.
            self._channel.discard_on_close()
            return self._channel

    async def _open(
        self, host: str, port: int, expected: ExpectedNode, client_id: str, timeout_s: float
    ) -> Channel:
        """Open a connection, and tell the quorum if the address leads nowhere or to another node.

        A node that ignores the ids in the handshake gives itself away only by later responses.
        """
        builder = self._quorum.channel_builder
        address_failed = partial(self._quorum.address_failed, expected.node_id, (host, port))
        try:
            return await builder.open(
                host,
                port,
                expected=expected,
                on_wrong_node=address_failed,
                client_id=client_id,
                timeout_s=timeout_s,
            )
        except ConnectFailed:
            address_failed()
            raise

    def close(self) -> None:
        """Close the connection to the active controller, and fail all pending and future
        requests.
        """
        self._is_closed = True
        self._disconnect("this node is shutting down")

    def _leader_changed(self, leader_id: int, epoch: int) -> None:
        was_elected = leader_id >= 0 and epoch != self._epoch
        close_on = self._close_on
        if close_on is CloseOn.SUSPICION or (close_on is CloseOn.ELECTION and was_elected):
            self._disconnect(_LEADER_CHANGED)
        else:
            self._connector.cancel(_LEADER_CHANGED)

    def _disconnect(self, reason: str) -> None:
        self._connector.cancel(reason)
        if self._channel is not None:
            self._channel.close(reason)
            self._channel = None
