"""Finds the leaders of the partitions that have batches to send, and connects to them."""

import asyncio
from collections.abc import Callable, Collection, Iterable
from functools import partial

from minikafka_client.cluster import Cluster, TopicInfo
from minikafka_client.cluster.client_channel import ClientChannel
from minikafka_client.errors import BrokerError, ClientError
from minikafka_client.producer.incomplete_batches import IncompleteBatches
from minikafka_client.producer.partition_queue import PartitionQueue


class Leaders:
    """Opens connections and refreshes metadata in the background for the waiting `queues`.

    `wake` is called when sending should be tried again. `on_metadata` receives a topic's metadata
    whenever this class has refreshed it.
    """

    def __init__(
        self,
        cluster: Cluster,
        incomplete: IncompleteBatches,
        queues: Collection[PartitionQueue],
        wake: Callable[[], None],
        on_metadata: Callable[[TopicInfo], None],
    ) -> None:
        self._cluster = cluster
        self._incomplete = incomplete
        self._queues = queues
        self._wake = wake
        self._on_metadata = on_metadata
        self._timeout_s = cluster.config.request_timeout_s
        self._channels: dict[int, ClientChannel] = {}
        self._connecting: set[int] = set()
        self._stale_topics: dict[str, None] = {}
        self._is_refreshing = False

    def channel(self, leader: int) -> ClientChannel | None:
        """Return the connection to a broker if it is ready. Otherwise, start to prepare it."""
        channel = self._channels.get(leader)
        if channel is not None and channel.closed is None:
            return channel
        if leader not in self._connecting:
            self._connecting.add(leader)
            self._cluster.spawn_restartable(partial(self._connect, leader), "connect to a leader")
        return None

    async def _connect(self, leader: int) -> None:
        cluster = self._cluster
        try:
            channel = await cluster.channel(leader, None)
            # Another cluster may have taken over the address, and issued our producer id again.
            await cluster.refresh_from(leader)
        except ClientError as error:
            waiting = [q for q in self._queues if cluster.leader(q.topic, q.partition) == leader]
            for queue in waiting:
                self.refresh_soon(queue.topic)
            self._fail_if_permanent(waiting, error)
        else:
            self._channels[leader], waiting = channel, []
        self._connecting.remove(leader)
        if not waiting:  # Otherwise the refresh wakes the sender, after a backoff.
            self._wake()

    def refresh_soon(self, topic: str) -> None:
        self._stale_topics[topic] = None
        if not self._is_refreshing:
            self._is_refreshing = True
            self._cluster.spawn_restartable(self._refresh_stale_topics, "find leaders")

    async def _refresh_stale_topics(self) -> None:
        """Refresh metadata with backoff for as long as some batches have no reachable leader."""
        backoff = self._cluster.backoff()
        while self._is_refreshing:
            await asyncio.sleep(backoff.next_delay_s())
            stale, self._stale_topics = self._stale_topics, {}
            try:
                await self._cluster.refresh(stale, self._timeout_s)
            except ClientError as error:
                self._fail_if_permanent([q for q in self._queues if q.topic in stale], error)
            else:
                for info in filter(None, map(self._cluster.topics.get, stale)):
                    self._on_metadata(info)
                    if info.error_code:
                        waiting = [queue for queue in self._queues if queue.topic == info.name]
                        self._fail_if_permanent(waiting, BrokerError(info.error_code, info.name))
            self._wake()
            self._is_refreshing = bool(self._stale_topics)

    def _fail_if_permanent(self, queues: Iterable[PartitionQueue], error: ClientError) -> None:
        if not error.retriable:
            for queue in queues:
                for batch in (*queue.retries, *queue.unsent):
                    self._incomplete.complete(batch, error)
