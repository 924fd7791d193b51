"""A minimal client that sends requests to partition leaders and coordinators, with retries.

The client looks up leaders in the committed metadata instead of sending Metadata requests, which
keeps runs short. Like a real client, it keeps using a leader until a request fails, so deposed
leaders receive requests too.
"""

import asyncio
from collections.abc import Callable
from typing import Any, Final, NamedTuple

from minikafka.channel.channel import Channel
from minikafka.channel.errors import ChannelError, ConnectFailed
from minikafka.protocol.apis import response_class
from minikafka.protocol.errors import ErrorCode, KafkaError, error_code
from minikafka.protocol.types import Message
from minikafka.server.coordinators.runtime.coordinator_runtime import partition_for
from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.node import PORT

REQUEST_TIMEOUT_S: Final = 0.5
_FIRST_BACKOFF_S: Final = 0.02
_MAX_BACKOFF_S: Final = 0.3


class Route(NamedTuple):
    """The destination of a request, which is the leader of one partition of `topic`.

    `key` is the partition index, or a coordinator key that is hashed to a partition.
    """

    topic: str
    key: int | str


class Call(NamedTuple):
    """A request and its destination. A `route` of None means any broker.

    `error_of` extracts the error code from the response.
    """

    route: Route | None
    request: Message
    version: int
    error_of: Callable[[Any], int] = lambda response: response.error_code


class ProtocolClient:
    """A minimal Kafka client with one connection to each broker.

    `unanswered` counts the requests that got no response and may still take effect at any time.
    `responder` is the id of the broker that sent the last response.
    """

    def __init__(self, cluster: SimCluster, client_id: str) -> None:
        self.unanswered = 0
        self.responder = -1
        self._cluster = cluster
        self._client_id = client_id
        self._channels: dict[int, Channel] = {}
        self._leaders: dict[Route | None, int] = {}

    async def call(self, call: Call) -> Any:
        """Send a request and return the response, retrying after every retriable error.

        Raises `KafkaError` for an error that is not retriable.
        """
        backoff_s = _FIRST_BACKOFF_S
        while True:
            try:
                return await self.call_once(call)
            except KafkaError as error:
                if not error.code.retriable:
                    raise
            await asyncio.sleep(backoff_s)
            backoff_s = min(3 * backoff_s, _MAX_BACKOFF_S)

    async def call_once(self, call: Call) -> Any:
        """Send a request once and return the response.

        Raises `KafkaError` with the response's error code, or with `NETWORK_EXCEPTION` if no
        response arrives.
        """
        broker_id = self._leaders.pop(call.route, None) or self.leader_of(call.route)
        response = await self.call_at(broker_id, call)
        self._leaders[call.route] = broker_id
        return response

    async def call_at(self, broker_id: int, call: Call) -> Any:
        """Send a request once to the broker `broker_id`, and return the response.

        Raises `KafkaError` with the response's error code, with `NETWORK_EXCEPTION` if no response
        arrives, or with `LEADER_NOT_AVAILABLE` if `broker_id` is negative.
        """
        if broker_id < 0:
            raise KafkaError(ErrorCode.LEADER_NOT_AVAILABLE)
        try:
            channel = await self._channel(broker_id)
            response = await channel.call_version(
                call.request, response_class(call.request.api_key), call.version, REQUEST_TIMEOUT_S
            )
        except ChannelError as error:
            self.unanswered += not isinstance(error, ConnectFailed)
            raise KafkaError(ErrorCode.NETWORK_EXCEPTION, str(error)) from error
        self.responder = broker_id
        code = call.error_of(response)
        self._cluster.loop.note(self._client_id, type(response).__name__, broker_id, code)
        if code:
            raise KafkaError(error_code(code))
        return response

    def leader_of(self, route: Route | None) -> int:
        """Return the id of the broker that leads the partition which `route` selects, according to
        the committed metadata.

        If `route` is None, return the id of any unfenced broker. Return -1 if there is no such
        broker.
        """
        image = self._cluster.metadata.image
        if route is None:
            return next((number for number, each in image.brokers.items() if not each.fenced), -1)
        topic = image.topics.get(route.topic)
        if topic is None:
            return -1
        key = route.key
        index = key if isinstance(key, int) else partition_for(key, len(topic.partitions))
        return topic.partitions[index].leader

    def close(self) -> None:
        for channel in self._channels.values():
            channel.close()

    async def _channel(self, broker_id: int) -> Channel:
        channel = self._channels.get(broker_id)
        if channel is None or channel.closed is not None:
            address = (self._cluster.nodes[broker_id].machine.name, PORT)
            try:
                async with asyncio.timeout(REQUEST_TIMEOUT_S):
                    _, channel = await asyncio.get_running_loop().create_connection(
                        lambda: Channel(address, self._client_id), *address
                    )
            except OSError as error:
                raise ConnectFailed(str(error)) from error
            self._channels[broker_id] = channel
        return channel
