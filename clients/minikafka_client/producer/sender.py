"""Sends batches to the leaders of their partitions.

There is no sender task. Instead, `drain` runs after each event loop iteration in which records
arrived, after each response, and when a linger time or a backoff ends. Tasks are used only to
connect and to fetch metadata.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Final, TypeAlias

from minikafka.channel.channel import Channel
from minikafka.channel.errors import ChannelError, ConnectionLost, UnsupportedApi
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.codec import decoder, encode_parts
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from minikafka.protocol.types import Buffer
from minikafka.records.batch import TRANSACTIONAL_BIT
from minikafka_client.cluster import Cluster, TopicInfo
from minikafka_client.cluster.client_channel import ClientChannel
from minikafka_client.errors import BrokerError, ClientError, NotConnected
from minikafka_client.producer.batch import ProducerBatch
from minikafka_client.producer.config import ProducerConfig
from minikafka_client.producer.idempotence import Admission
from minikafka_client.producer.incomplete_batches import IncompleteBatches
from minikafka_client.producer.partition_queue import PartitionQueue
from minikafka_client.producer.response_handler import ResponseHandler

_Batches: TypeAlias = dict[tuple[str, int], tuple[PartitionQueue, ProducerBatch]]
"""The batches of one Produce request, each with its partition's queue, by (topic, partition)."""

_REQUEST_MAX_BYTES: Final = 8 << 20
"""The size limit of a Produce request if `max_request_bytes` is not set. A request with a single
batch may exceed the limit.
"""
_HEADER_BYTES: Final = 15
"""The size of a request's length prefix and header, excluding the client id."""
_REQUEST_OVERHEAD_BYTES: Final = 16
_BATCH_OVERHEAD_BYTES: Final = 16
"""Upper bounds on the fixed overhead of a request and of each batch in it. They exclude the
transactional id and the topic names.
"""
_LARGE_REQUEST_BYTES: Final = 1_000_000
"""The request size at which some hosted Kafka services close the connection."""
_BROKER_TIMEOUT_SHARE: Final = 0.9
"""The fraction of the client's request timeout that is sent to the broker as the timeout of a
Produce request. The broker can then report that replicas have not acknowledged the records before
the client closes the connection.
"""
_UNCONFIRMED_MAX_BYTES: Final = 1 << 20
_TIMER_SLACK_S: Final = 0.001


class Sender:
    """Sends Produce requests, with at most `max_in_flight` unanswered requests per broker.

    The callback `on_metadata` receives a topic's metadata whenever this class has refreshed it.
    """

    def __init__(
        self,
        cluster: Cluster,
        config: ProducerConfig,
        incomplete: IncompleteBatches,
        admission: Admission,
        on_metadata: Callable[[TopicInfo], None],
    ) -> None:
        self.queues: dict[PartitionQueue, None] = {}
        """The partition queues that may have a batch to send. The queue that was served least
        recently comes first.
        """
        self._cluster = cluster
        self._config = config
        self._incomplete = incomplete
        self._admission = admission
        self._on_metadata = on_metadata
        self._responses = ResponseHandler(cluster, incomplete, self._refresh_soon)
        self._attributes = config.codec | (TRANSACTIONAL_BIT if config.transactional_id else 0)
        self._loop = asyncio.get_running_loop()
        self._timeout_s = cluster.config.request_timeout_s
        self._header_bytes = _HEADER_BYTES + len((cluster.config.client_id or "").encode())
        self._request_capacity_bytes = (config.max_request_bytes or _REQUEST_MAX_BYTES) - (
            self._header_bytes + _REQUEST_OVERHEAD_BYTES + len(config.transactional_id or "")
        )
        self._in_flight: defaultdict[int, int] = defaultdict(int)
        self._unconfirmed_bytes: defaultdict[int, int] = defaultdict(int)
        self._flush_count = 0
        self._timer: asyncio.TimerHandle | None = None
        self._timer_due = 0.0
        self._connecting: set[int] = set()
        self._stale_topics: dict[str, None] = {}
        self._refresh: asyncio.Task[None] | None = None

    # --- when to send

    def drain(self) -> None:
        """Send every batch that is ready to be sent."""
        while self.queues and (requests := self._collect()):
            for leader, batches in requests.items():
                self._send(leader, batches)

    def send_now(self, batch: ProducerBatch) -> None:
        """Send the ready batches immediately, because a caller is waiting for `batch`.

        Do nothing if requests to the leader of that batch's partition are in flight.
        """
        if not self._in_flight[self._cluster.leader(batch.topic, batch.partition)]:
            self.drain()

    async def without_linger(self, wait: Callable[[], Awaitable[None]]) -> None:
        """Await `wait()`, and in the meantime send batches without waiting for `linger_ms`."""
        self._flush_count += 1
        try:
            self.drain()
            await wait()
        finally:
            self._flush_count -= 1

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _collect(self) -> dict[int, _Batches]:
        """Take at most one sendable batch from each partition, and group the batches by leader
        broker.
        """
        requests: dict[int, _Batches] = {}
        sizes: dict[int, int] = {}
        for queue in list(self.queues):
            batch = queue.peek()
            if batch is None:
                del self.queues[queue]
                continue
            leader = self._cluster.leader(queue.topic, queue.partition)
            if self._in_flight[leader] >= self._config.max_in_flight:
                continue
            size = sizes.get(leader, 0) + _BATCH_OVERHEAD_BYTES + len(queue.topic)
            is_full = leader in sizes and size + batch.size_bytes > self._request_capacity_bytes
            if is_full or not self._is_ready(queue, batch, leader):
                continue
            queue.take(leader)
            batch.encoded = batch.encoded or batch.encode(self._attributes, queue.producer)
            sizes[leader] = size + len(batch.encoded)
            requests.setdefault(leader, {})[queue.topic, queue.partition] = (queue, batch)
            del self.queues[queue]
            if queue.unsent or queue.retries:
                self.queues[queue] = None
        return requests

    def _is_ready(self, queue: PartitionQueue, batch: ProducerBatch, leader: int) -> bool:
        """Return whether a partition's next batch can be sent to its leader now.

        If it cannot, start whatever is missing, such as a timer, a connection or a metadata
        refresh, so that sending is tried again later.
        """
        filling = batch.size_bytes < batch.limit_bytes and not self._flush_count
        # A broker serves a connection's requests one at a time, so pipelining small batches gains
        # nothing. See bench/sdk/latency.py.
        if queue.in_flight and (filling or not queue.may_pipeline(leader)):
            return False
        due = queue.not_before
        if filling and self._config.linger_s:
            due = max(due, batch.created + self._config.linger_s)
        if due and due > self._loop.time():
            self._drain_at(due)
        elif leader < 0:
            self._refresh_soon(queue.topic)
        elif (channel := self._cluster.connected(leader)) is None:
            self._connect(leader)
        elif channel.throttle.until and channel.throttle.until > self._loop.time():
            self._drain_at(channel.throttle.until)
        else:
            return self._admission.admit(queue, self.drain)
        return False

    def _drain_at(self, due: float) -> None:
        if self._timer is not None:
            if self._timer_due <= due:
                return
            self._timer.cancel()
        self._timer_due = due
        self._timer = self._loop.call_at(due + _TIMER_SLACK_S, self._timer_fired)

    def _timer_fired(self) -> None:
        self._timer = None
        self.drain()

    # --- requests

    def _send(self, leader: int, batches: _Batches) -> None:
        channel = self._cluster.connected(leader)
        assert channel is not None, (
            "the connection must be open, because _is_ready() has just checked it"
        )
        try:
            version = channel.version_of(ApiKey.PRODUCE, self._admission.produce_at_most)
        except UnsupportedApi as error:
            self._unanswered(batches, BrokerError(ErrorCode.UNSUPPORTED_VERSION, "", str(error)))
            return
        body = encode_parts(self._request(batches), version)
        limit = self._config.max_request_bytes
        if limit is not None and self._header_bytes + sum(map(len, body)) > limit:
            self._send_separately(leader, batches)
            return
        if self._config.acks:
            self._in_flight[leader] += 1
            deliver = partial(self._on_response, channel, leader, version, batches)
            channel.submit(ApiKey.PRODUCE, version, body, self._timeout_s, deliver)
            return
        channel.submit(ApiKey.PRODUCE, version, body, self._timeout_s, None)
        for queue, batch in batches.values():
            self._unconfirmed_bytes[leader] += len(batch.encoded)
            self._responses.acknowledge(queue, batch)
        if self._unconfirmed_bytes[leader] >= _UNCONFIRMED_MAX_BYTES:
            self._confirm(leader, channel)

    def _send_separately(self, leader: int, batches: _Batches) -> None:
        """Handle a Produce request that exceeds `max_request_bytes` by sending each batch
        separately.

        If the request has only one batch, split that batch, or fail it if it holds a single record.
        A request can exceed the limit because of one large record, or because compression enlarged
        a batch.
        """
        for topic_partition, (queue, batch) in batches.items():
            if len(batches) > 1:
                self._send(leader, {topic_partition: (queue, batch)})
            else:
                self._responses.handle_oversized(queue, batch)
                self.queues[queue] = None

    def _request(self, batches: _Batches) -> ProduceRequest:
        topics: dict[str, TopicProduceData] = {}
        for (topic, partition), (_, batch) in batches.items():
            if topic not in topics:
                topics[topic] = TopicProduceData(name=topic, partition_data=[])
            data = PartitionProduceData(index=partition, records=batch.encoded)
            topics[topic].partition_data.append(data)
        return ProduceRequest(
            transactional_id=self._config.transactional_id,
            acks=self._config.acks,
            timeout_ms=int(min(self._timeout_s * _BROKER_TIMEOUT_SHARE * 1000, (1 << 31) - 1)),
            topic_data=list(topics.values()),
        )

    def _on_response(
        self,
        channel: ClientChannel,
        leader: int,
        version: int,
        batches: _Batches,
        frame: Buffer | None,
        position: int,
        failure: ChannelError | None,
    ) -> None:
        if frame is not None:
            answer = decoder(ProduceResponse, version)(frame, position)[0]
            if answer.throttle_time_ms:
                channel.note_throttle(answer.throttle_time_ms)
            for topic in answer.responses:
                for response in topic.partition_responses:
                    if (sent := batches.pop((topic.name, response.index), None)) is not None:
                        queue, batch = sent
                        self._responses.handle(queue, batch, response)
                        if queue.retries:
                            self.queues[queue] = None
        self._in_flight[leader] -= 1
        if batches:
            self._unanswered(batches, _no_response(batches, failure))
        self.drain()

    def _unanswered(self, batches: _Batches, error: ClientError) -> None:
        for queue, batch in batches.values():
            self._responses.handle_no_response(queue, batch, error)
            self.queues[queue] = None

    # --- acks=0

    def _confirm(self, leader: int, channel: Channel) -> asyncio.Event:
        """Send an ApiVersions request to confirm that the broker has read the earlier requests.

        Produce requests with `acks=0` get no response. The ApiVersions request counts as in flight,
        which stops records from piling up in the write buffer.
        """
        ended = asyncio.Event()

        def deliver(*_: object) -> None:
            self._in_flight[leader] -= 1
            ended.set()
            self.drain()

        self._unconfirmed_bytes[leader] = 0
        self._in_flight[leader] += 1
        channel.submit(ApiKey.API_VERSIONS, 0, (), self._timeout_s, deliver)
        return ended

    async def wait_until_read(self) -> None:
        """Wait until the brokers have read all records that were sent with `acks=0`.

        Closing the connections earlier could lose those records.
        """
        for leader in list(self._unconfirmed_bytes):
            if (channel := self._cluster.connected(leader)) is not None:
                await self._confirm(leader, channel).wait()

    # --- finding leaders

    def _connect(self, leader: int) -> None:
        if leader not in self._connecting:
            self._connecting.add(leader)
            self._cluster.open_soon(leader).add_done_callback(partial(self._on_connect, leader))

    def _on_connect(self, leader: int, attempt: asyncio.Task[ClientChannel]) -> None:
        self._connecting.remove(leader)
        if attempt.cancelled() or self._cluster.closed:
            return
        error = attempt.exception()
        waiting = [q for q in self.queues if self._cluster.leader(q.topic, q.partition) == leader]
        # The queues may have moved to another leader during the attempt.
        if error is None or not waiting:
            self.drain()
            return
        for queue in waiting:
            self._refresh_soon(queue.topic)
        self._fail_if_permanent(waiting, error)

    def _refresh_soon(self, topic: str) -> None:
        self._stale_topics[topic] = None
        if self._refresh is None and not self._cluster.closed:
            self._refresh = self._cluster.scope.spawn(self._refresh_stale_topics(), "find leaders")

    async def _refresh_stale_topics(self) -> None:
        """Refresh metadata with backoff for as long as some batches have no reachable leader."""
        backoff = self._cluster.backoff()
        while self._stale_topics:
            await asyncio.sleep(backoff.next_delay_s())
            stale, self._stale_topics = self._stale_topics, {}
            try:
                await self._cluster.refresh(stale, self._timeout_s)
            except ClientError as error:
                self._fail_if_permanent([q for q in self.queues if q.topic in stale], error)
            else:
                for info in filter(None, map(self._cluster.topics.get, stale)):
                    self._on_metadata(info)
                    if info.error_code:
                        waiting = [queue for queue in self.queues if queue.topic == info.name]
                        self._fail_if_permanent(waiting, BrokerError(info.error_code, info.name))
            self.drain()
        self._refresh = None

    def _fail_if_permanent(self, queues: Iterable[PartitionQueue], error: BaseException) -> None:
        if isinstance(error, ClientError) and not error.retriable:
            for queue in queues:
                for batch in (*queue.retries, *queue.unsent):
                    self._incomplete.complete(batch, error)


def _no_response(batches: _Batches, failure: ChannelError | None) -> NotConnected:
    text = str(failure or "the partition is missing from the Produce response")
    size = sum(len(batch.encoded) for _, batch in batches.values())
    if isinstance(failure, ConnectionLost) and size >= _LARGE_REQUEST_BYTES:
        text += f" (if the broker rejects requests of {size} bytes, set max_request_bytes)"
    return NotConnected(text)
