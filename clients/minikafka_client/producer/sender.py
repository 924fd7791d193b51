"""Sends batches to the leaders of their partitions.

There is no sender task. Instead, `drain` runs after each event loop iteration in which records
arrived, after each response, and when a linger time or a backoff ends. Only `Leaders` uses
tasks, to connect and to fetch metadata.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final
from uuid import UUID

from minikafka.channel.channel import Channel
from minikafka.channel.errors import ChannelError, ConnectionLost, RequestTimedOut, UnsupportedApi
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
from minikafka.runtime.slices import slice_clock_ns
from minikafka_client.cluster import Cluster, TopicInfo
from minikafka_client.cluster.client_channel import ClientChannel
from minikafka_client.errors import BrokerError, ClientError, NotConnected
from minikafka_client.producer.batch import ProducerBatch
from minikafka_client.producer.config import ProducerConfig
from minikafka_client.producer.idempotence import Admission
from minikafka_client.producer.incomplete_batches import IncompleteBatches
from minikafka_client.producer.leaders import Leaders
from minikafka_client.producer.partition_queue import PartitionQueue
from minikafka_client.producer.response_handler import ResponseHandler

type _Batches = dict[tuple[str, int], tuple[PartitionQueue, ProducerBatch]]
"""The batches of one Produce request, each with its partition's queue, by (topic, partition)."""

_REQUEST_MAX_BYTES: Final = 1 << 20
"""The size limit of a Produce request if `max_request_bytes` is not set. A request with a single
batch may exceed the limit.
"""
_HEADER_BYTES: Final = 15
"""The size of a request's length prefix and header, excluding the client id."""
_REQUEST_OVERHEAD_BYTES: Final = 16
_BATCH_OVERHEAD_BYTES: Final = 32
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
_RECHECK_LEADER_S: Final = 0.25
"""How often a batch that waits for a connection checks whether its partition has a new leader."""
_COMPRESSION_SLICE_NS: Final = 10_000_000
"""The time spent on compression after which the sender lets the application's tasks run."""
_SLOW_UPLOAD_BYTES: Final = 32 * 1024
"""The size from which a request may have timed out just because the link is slow."""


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
        self._leaders = Leaders(cluster, incomplete, self.queues, self.drain, on_metadata)
        self._responses = ResponseHandler(cluster, incomplete, self._leaders.refresh_soon)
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
        self._compression_ns = 0
        self._longer_timeouts_s: dict[int, float] = {}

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
            if self._compression_ns >= _COMPRESSION_SLICE_NS:
                break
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
            batch.encoded = batch.encoded or self._encode(queue, batch)
            sizes[leader] = size + len(batch.encoded)
            requests.setdefault(leader, {})[queue.topic, queue.partition] = (queue, batch)
            del self.queues[queue]
            if queue.unsent or queue.retries:
                self.queues[queue] = None
        return requests

    def _encode(self, queue: PartitionQueue, batch: ProducerBatch) -> bytes:
        if not self._config.codec:
            return batch.encode(self._attributes, queue.producer)
        began_ns = slice_clock_ns()
        encoded = batch.encode(self._attributes, queue.producer)
        self._compression_ns += abs(slice_clock_ns() - began_ns)
        if self._compression_ns >= _COMPRESSION_SLICE_NS:
            # Unlike `call_soon`, a timer lets other tasks take several steps in the meantime.
            self._loop.call_later(_TIMER_SLACK_S, self._resume_compression)
        return encoded

    def _resume_compression(self) -> None:
        self._compression_ns = 0
        self.drain()

    def _is_ready(self, queue: PartitionQueue, batch: ProducerBatch, leader: int) -> bool:
        """Return whether a partition's next batch can be sent to its leader now.

        If it cannot, start whatever is missing, such as a timer, a connection or a metadata
        refresh, so that sending is tried again later.
        """
        filling = batch.size_bytes < batch.limit_bytes and not self._flush_count
        # A broker serves a connection's requests one at a time, so pipelining small batches gains
        # nothing. See bench/sdk/latency.py.
        if queue.in_flight and (filling or not queue.may_pipeline(leader, self._loop.time())):
            return False
        due = queue.not_before
        if filling and self._config.linger_s:
            due = max(due, batch.created + self._config.linger_s)
        if due and due > self._loop.time():
            self._drain_at(due)
        elif leader < 0:
            self._leaders.refresh_soon(queue.topic)
        elif (channel := self._leaders.channel(leader)) is None:
            self._drain_at(self._loop.time() + _RECHECK_LEADER_S)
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
        request = self._request(batches)
        body = encode_parts(request, version)
        limit = self._config.max_request_bytes
        if limit is not None and self._header_bytes + sum(map(len, body)) > limit:
            self._send_separately(leader, batches)
            return
        self._cluster.note_activity()
        if self._config.acks:
            self._in_flight[leader] += 1
            names = {topic.topic_id: topic.name for topic in request.topic_data}
            deliver = partial(self._on_response, channel, leader, version, batches, names)
            timeout_s = self._longer_timeouts_s.get(leader, self._timeout_s)
            channel.submit(ApiKey.PRODUCE, version, body, timeout_s, deliver)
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
        for (topic, partition), (queue, batch) in batches.items():
            if topic not in topics:
                topics[topic] = TopicProduceData(
                    name=topic, topic_id=queue.topic_id, partition_data=[]
                )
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
        names: dict[UUID, str],
        frame: Buffer | None,
        position: int,
        failure: ChannelError | None,
    ) -> None:
        if frame is not None:
            answer = decoder(ProduceResponse, version)(frame, position)[0]
            channel.check_identity(answer)
            if answer.throttle_time_ms:
                channel.note_throttle(answer.throttle_time_ms)
            for topic in answer.responses:
                name = topic.name or names.get(topic.topic_id, "")
                for response in topic.partition_responses:
                    if (sent := batches.pop((name, response.index), None)) is not None:
                        queue, batch = sent
                        self._responses.handle(queue, batch, response)
                        if queue.retries:
                            self.queues[queue] = None
        self._in_flight[leader] -= 1
        if batches:
            if isinstance(failure, RequestTimedOut):
                self._allow_more_time(leader, batches)
            self._unanswered(batches, _no_response(batches, failure))
        elif not self._incomplete.size_bytes:
            self._longer_timeouts_s.clear()
        self.drain()

    def _allow_more_time(self, leader: int, batches: _Batches) -> None:
        """Raise a broker's timeout after a large request timed out, until the backlog is gone.

        A proxy or tunnel that buffers a request hides its progress, so every retry with the same
        timeout could fail in the same way.
        """
        if _size_bytes(batches) >= _SLOW_UPLOAD_BYTES:
            doubled_s = 2 * self._longer_timeouts_s.get(leader, self._timeout_s)
            limit_s = max(self._timeout_s, self._config.delivery_timeout_ms / 2000)
            self._longer_timeouts_s[leader] = min(doubled_s, limit_s)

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

        def deliver(frame: Buffer | None, *_: object) -> None:
            if frame is not None:
                self._incomplete.acknowledged_at = self._loop.time()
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


def _size_bytes(batches: _Batches) -> int:
    return sum(len(batch.encoded) for _, batch in batches.values())


def _no_response(batches: _Batches, failure: ChannelError | None) -> NotConnected:
    text = str(failure or "the partition is missing from the Produce response")
    size = _size_bytes(batches)
    if isinstance(failure, ConnectionLost) and size >= _LARGE_REQUEST_BYTES:
        text += f" (if the broker rejects requests of {size} bytes, set max_request_bytes)"
    return NotConnected(text)
