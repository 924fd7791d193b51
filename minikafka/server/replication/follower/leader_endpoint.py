"""A follower's connection to a leader, over which it sends Fetch and ListOffsets requests."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from minikafka.channel.connector import Connector
from minikafka.channel.errors import ConnectFailed
from minikafka.channel.identity import ExpectedNode
from minikafka.protocol.messages.describe_log_dirs import (
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
)
from minikafka.protocol.messages.fetch import FetchRequest, FetchResponse, ReplicaState
from minikafka.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)
from minikafka.server.replication.follower.fetch_session_handler import FetchSessionHandler

if TYPE_CHECKING:
    from minikafka.channel.channel import Channel
    from minikafka.server.replication.follower.fetcher_context import FetcherContext
    from minikafka.server.replication.follower.partition_fetch_state import PartitionFetchState

logger = logging.getLogger("minikafka.replicas")

_CONNECT_TIMEOUT_S = 10.0
_RESTARTED = "the leader's broker has restarted"


class LeaderEndpoint:
    """A connection to a leader's broker, together with the fetch session on that connection."""

    def __init__(self, leader_id: int, client_id: str, context: FetcherContext) -> None:
        self._leader_id = leader_id
        self._client_id = client_id
        self._context = context
        self._timeout_s = context.settings.replica_socket_timeout_ms / 1000
        self.session = FetchSessionHandler()
        self._channel: Channel | None = None
        self._connector = Connector(context.channel_builder.open)
        # This is the leader's broker epoch at the time of connecting.
        self._broker_epoch = -1
        self._is_unreachable = False

    async def connect(self) -> bool:
        """Connect to the leader unless already connected, and return True.

        Return False if the cluster metadata has no address for the leader. Raises `ConnectFailed`
        if the leader is unreachable.
        """
        if self._channel is not None:
            return True
        context = self._context
        broker = context.image.brokers.get(self._leader_id)
        listener = context.settings.inter_broker_listener_name
        endpoint = None if broker is None else broker.endpoint(listener)
        if broker is None or endpoint is None:
            return False
        self._broker_epoch = broker.epoch
        try:
            self._channel = await self._connector.open(
                endpoint.host,
                endpoint.port,
                client_id=self._client_id,
                timeout_s=_CONNECT_TIMEOUT_S,
                expected=ExpectedNode(context.cluster_id, self._leader_id),
            )
        except ConnectFailed as error:
            if not self._is_unreachable:
                self._is_unreachable = True
                logger.warning(
                    "%s: cannot connect to leader %d: %s", self._client_id, self._leader_id, error
                )
            raise
        self._channel.reuses_buffer = True
        self._is_unreachable = False
        return True

    def disconnect(self) -> None:
        """Close the connection to the leader, and discard the fetch session on it."""
        channel, self._channel = self._channel, None
        if channel is not None:
            channel.close()
        self.session.reset()

    def disconnect_if_restarted(self) -> None:
        """Close the connection or cancel the attempt to connect if the leader has restarted.

        This is necessary because a machine that loses power does not close its connections.
        """
        broker = self._context.image.brokers.get(self._leader_id)
        if broker is not None and broker.epoch != self._broker_epoch:
            self._connector.cancel(_RESTARTED)
            if self._channel is not None:
                self._channel.close(_RESTARTED)

    async def fetch(self, max_wait_ms: int) -> FetchResponse:
        """Send the fetch session's next Fetch request to the leader and return the response. Raises
        `ChannelError` on network errors.
        """
        channel, settings = self._channel, self._context.settings
        assert channel is not None
        request = FetchRequest()  # Assigning the fields is faster than passing keyword arguments.
        request.replica_state = state = ReplicaState()
        state.replica_id = settings.node_id
        state.replica_epoch = self._context.broker_epoch()
        request.max_wait_ms = max_wait_ms
        request.min_bytes = settings.replica_fetch_min_bytes
        request.max_bytes = settings.replica_fetch_response_max_bytes
        self.session.fill(request, settings.replica_fetch_max_bytes)
        response = await channel.call(request, FetchResponse, self._timeout_s)
        self.session.handle_response(response)
        return response

    async def describe_log_dirs(self, request: DescribeLogDirsRequest) -> DescribeLogDirsResponse:
        """Ask the broker about its replicas. Raises `ChannelError` on network errors."""
        assert self._channel is not None
        return await self._channel.call(request, DescribeLogDirsResponse, self._timeout_s)

    async def list_offset(self, fetch_state: PartitionFetchState, timestamp: int) -> int | None:
        """Send a ListOffsets request to the leader, and return a partition's offset for
        `timestamp`.

        Return None if the leader responds with an error. Raises `ChannelError` on network errors.
        """
        assert self._channel is not None
        partition = fetch_state.partition
        wanted = ListOffsetsPartition(
            partition_index=partition.index,
            current_leader_epoch=fetch_state.leader_epoch,
            timestamp=timestamp,
        )
        request = ListOffsetsRequest(
            replica_id=self._context.settings.node_id,
            topics=[ListOffsetsTopic(name=partition.topic, partitions=[wanted])],
        )
        response = await self._channel.call(request, ListOffsetsResponse, self._timeout_s)
        for topic in response.topics:
            for found in topic.partitions:
                if not found.error_code:
                    return found.offset
        return None
