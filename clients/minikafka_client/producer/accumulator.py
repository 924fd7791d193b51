"""Assigns records to partitions and collects them in batches.

The records that are sent in one event loop iteration share a timestamp and are transmitted at the
end of that iteration. Batches therefore form even without a linger time.

After many new keys in a row, `send` *defers* the following records, so that their keys are
hashed together. They go into batches in their order, before any other record and before the
iteration ends.
"""

import asyncio
from collections.abc import Iterable
from typing import Final
from uuid import NIL
from zlib import crc32

from minikafka.records.batch import HEADER_BYTES
from minikafka.records.builder import key_and_value
from minikafka.runtime.clock import WallClock
from minikafka_client.cluster import Cluster, TopicInfo
from minikafka_client.cluster.lifetime import check_loop
from minikafka_client.errors import ConfigError
from minikafka_client.producer.batch import ProducerBatch
from minikafka_client.producer.config import ProducerConfig
from minikafka_client.producer.delivery import Delivery
from minikafka_client.producer.incomplete_batches import IncompleteBatches
from minikafka_client.producer.key_hashes import CACHED_KEY_MAX_BYTES, KeyHashes
from minikafka_client.producer.partition_queue import PartitionQueue
from minikafka_client.producer.partitioner import (
    StickyPartitioner,
    available_partitions,
    custom_partition,
    no_such_partition,
)
from minikafka_client.producer.record import RECORD_OVERHEAD_BYTES
from minikafka_client.producer.sender import Sender

_METADATA_MAX_IDLE_S: Final = 300
"""The producer stops refreshing a topic's metadata after this long without records."""
_REQUEST_MAX_BYTES: Final = 100 << 20
"""The default limit on the size of a request at a broker. A broker closes the connection when it
receives a larger request, which would delay all other records.
"""
_LONG_ITERATION_BYTES: Final = 16 * 1024
_LONG_ITERATION_MS: Final = 2
_NEW_KEYS_BEFORE_DEFERRING: Final = 32
"""Deferring pays only if many new keys of one topic follow, which so many in a row suggest. Short
bursts and alternating topics would otherwise pay for groups of a few records.
"""
_DEFERRED_AT_MOST: Final = 512


class TopicQueues:
    """The producer's batch queues for one topic, by partition number.

    The queues are kept when the metadata expires, because they hold the sequence numbers.
    `partition_count` is 0 while the metadata must be fetched.
    """

    def __init__(self, name: str) -> None:
        self.name = name
        self.queues: dict[int, PartitionQueue] = {}
        self.partition_count = 0
        self.topic_id = NIL
        """The id that belongs to `partition_count`. The cluster's metadata may already be newer."""
        self.sticky = StickyPartitioner(self.queues)
        self.last_used = 0.0
        self.listed_until = 0.0
        """The event loop time until which `send` trusts the partition numbers that
        `Producer.partitions` has returned. Until then, `send` rejects any other partition number
        immediately.
        """


class _Deferred(ProducerBatch):
    """Consecutive records of one topic that have no partition until their keys are hashed."""

    __slots__ = ("keys",)

    keys: list[bytes]


class RecordAccumulator:
    """Assigns a producer's records to partitions, and appends them to each partition's open
    batch.
    """

    def __init__(
        self,
        cluster: Cluster,
        config: ProducerConfig,
        incomplete: IncompleteBatches,
        sender: Sender,
    ) -> None:
        self.topics: dict[str, TopicQueues] = {}
        self.iteration_ms: int | None = None
        """The timestamp for all records that are sent in the current event loop iteration, or None
        if no record has been sent in this iteration yet.
        """
        self._partitioner = config.partitioner if callable(config.partitioner) else None
        self._uses_crc32 = config.partitioner == "consistent_random"
        self._key_hashes = KeyHashes()
        self._cluster = cluster
        self._config = config
        self._incomplete = incomplete
        self._sender = sender
        self._loop = asyncio.get_running_loop()
        self._clock = WallClock()
        self._bytes_before_iteration = 0
        self._deferred: _Deferred | None = None
        self._new_key_count = 0
        """How many keys in a row were not in the cache, within the current iteration."""

    # --- event loop iterations

    def join_iteration(self) -> int:
        """Return the timestamp that all records sent in the current event loop iteration share.

        The first call in an iteration also schedules the ready batches to be sent when the
        iteration ends.
        """
        if self.iteration_ms is None:
            check_loop(self._loop)
            self.iteration_ms = self._clock.now_ms()
            self._bytes_before_iteration = self._incomplete.size_bytes
            self._loop.call_soon(self._end_iteration)
        return self.iteration_ms

    def _end_iteration(self) -> None:
        self.iteration_ms, self._new_key_count = None, 0
        self._place_deferred()
        self._sender.drain()

    @property
    def iteration_is_long(self) -> bool:
        """Whether the application has been sending for too long without yielding to the event loop.

        The limit is 16 KiB of records or 2 ms in one event loop iteration.
        """
        return self.iteration_ms is not None and (
            self._incomplete.size_bytes - self._bytes_before_iteration >= _LONG_ITERATION_BYTES
            or self._clock.now_ms() - self.iteration_ms >= _LONG_ITERATION_MS
        )

    # --- records

    def append(
        self,
        topic: TopicQueues,
        partition: int | None,
        timestamp_ms: int,
        key: bytes | None,
        payload: bytes,
        deadline: float | None = None,
        may_defer: bool = False,
    ) -> Delivery:
        """Append a validated record to a batch of its partition, and return its `Delivery` handle.

        `payload` is the encoded key, value and headers. `deadline` is None for a new record, and is
        the original delivery deadline for a record that the producer accepted earlier.
        With `may_defer`, the handle's batch may be one without a partition.

        Raise BufferFull if a new record needs a new batch while the buffer is full. Raise
        ConfigError if the partitioner fails, or if the record exceeds both `buffer_bytes` and a
        broker's default request size limit.
        """
        chosen, size = partition, RECORD_OVERHEAD_BYTES + len(payload)
        if chosen is None:
            if self._partitioner is not None:
                chosen = custom_partition(self._partitioner, self._cluster.topics[topic.name], key)
            elif self._uses_crc32:
                chosen = crc32(key) % topic.partition_count if key else None
            elif key is not None:
                if may_defer:
                    self._new_key_count = 0 if key in self._key_hashes else self._new_key_count + 1
                    if (self._deferred or self._new_key_count >= _NEW_KEYS_BEFORE_DEFERRING) and (
                        group := self._defer(topic, key, size)
                    ):
                        return group.append(timestamp_ms, payload)
                chosen = self._key_hashes[key] % topic.partition_count
        if self._deferred is not None:
            self._place_deferred()
        if chosen is None:
            batch = topic.sticky.batch
        else:
            queue = topic.queues.get(chosen)
            batch = queue.unsent[-1] if queue is not None and queue.unsent else None
        if batch is None or batch.size_bytes + size > batch.limit_bytes:
            self._check_size(topic, size, is_new=deadline is None)
            batch = self._batch_after(batch, topic, chosen, size)
        if deadline is not None and deadline < batch.deadline:
            batch.deadline = deadline
            self._incomplete.add(batch)
        if partition is not None:
            batch.pinned = True
        self._incomplete.size_bytes += size
        return batch.append(timestamp_ms, payload)

    def _defer(self, topic: TopicQueues, key: bytes, size_bytes: int) -> _Deferred | None:
        """Reserve a record's place among the deferred ones, unless `append` might refuse it."""
        incomplete, group = self._incomplete, self._deferred
        if incomplete.size_bytes + size_bytes >= self._config.buffer_bytes:
            return None
        if group is None:
            if len(key) > CACHED_KEY_MAX_BYTES:
                return None
            now = self._loop.time()
            deadline = now + self._config.delivery_timeout_ms / 1000
            group = self._deferred = _Deferred(topic.name, -1, now, deadline)
            group.keys = []
            incomplete.add(group)
        elif group.done or group.topic != topic.name or len(group.keys) >= _DEFERRED_AT_MOST:
            self._new_key_count = 0
            return None
        group.keys.append(key)
        incomplete.size_bytes += size_bytes
        return group

    def _place_deferred(self) -> None:
        group, self._deferred = self._deferred, None
        if group is not None and not group.done:
            self._key_hashes.preload(group.keys)
            topic, deadline = self.topics[group.topic], group.deadline
            records = zip(group.timestamps, group.keys, group.payloads, strict=True)
            moved = [
                self.append(topic, None, time_ms, key, payload, deadline)
                for time_ms, key, payload in records
            ]
            self._incomplete.forward(group, moved)

    def _check_size(self, topic: TopicQueues, size_bytes: int, *, is_new: bool) -> None:
        if size_bytes > _REQUEST_MAX_BYTES and size_bytes > self._config.buffer_bytes:
            raise ConfigError(
                f"{topic.name}: a record of {size_bytes} bytes exceeds buffer_bytes and a broker's "
                "default socket.request.max.bytes"
            )
        if is_new:
            self._incomplete.check_not_full(size_bytes)

    def expect_keys(self, keys: Iterable[bytes | None]) -> None:
        """Hash the keys of many records that are about to be appended."""
        if self._partitioner is None and not self._uses_crc32:
            self._key_hashes.preload(keys)

    def append_accepted(
        self,
        topic: TopicQueues,
        partition: int | None,
        timestamp_ms: int,
        key: bytes | None,
        payload: bytes,
        deadline: float,
    ) -> Delivery:
        """Put a record into a batch after it has waited for metadata or been taken from another
        batch.

        A ConfigError, such as a missing partition, is not raised. It fails the record's delivery
        instead.
        """
        self.join_iteration()
        try:
            if partition is not None and partition >= topic.partition_count:
                raise no_such_partition(topic.name, topic.partition_count, partition)
            return self.append(topic, partition, timestamp_ms, key, payload, deadline)
        except ConfigError as error:
            return self._incomplete.reject(topic.name, partition, error)

    def close_batches(self, name: str) -> None:
        """Close a topic's open batches, so that later records go into new batches.

        The later records thus get a full delivery timeout instead of the deadline of an older
        batch.
        """
        self._place_deferred()
        if (topic := self.topics.get(name)) is not None:
            for queue in topic.queues.values():
                queue.close_last()

    def _batch_after(
        self, full: ProducerBatch | None, topic: TopicQueues, partition: int | None, size_bytes: int
    ) -> ProducerBatch:
        if full is not None:
            full.limit_bytes = 0
        if partition is None:
            return self._next_sticky(topic, size_bytes)
        return self._new_batch(topic, partition)

    def _next_sticky(self, topic: TopicQueues, size_bytes: int) -> ProducerBatch:
        """Choose the next batch for records without a key, with room for `size_bytes`."""
        partition = 0
        if topic.partition_count > 1:
            available = available_partitions(self._cluster.topics[topic.name])
            candidates = available or list(range(topic.partition_count))
            partition = topic.sticky.next_partition(self._cluster.random, candidates)
        queue = topic.queues.get(partition)
        batch = queue.unsent[-1] if queue is not None and queue.unsent else None
        if batch is None or batch.size_bytes + size_bytes > batch.limit_bytes:
            batch = self._new_batch(topic, partition)
        topic.sticky.stick_to(batch)
        return batch

    def _new_batch(self, topic: TopicQueues, partition: int) -> ProducerBatch:
        queue = topic.queues.get(partition)
        if queue is None:
            queue = PartitionQueue(topic.name, topic.topic_id, partition)
            topic.queues[partition] = queue
        now = topic.last_used = self._loop.time()
        deadline = now + self._config.delivery_timeout_ms / 1000
        batch = ProducerBatch(topic.name, partition, now, deadline)
        batch.send_now = self._sender.send_now
        batch.size_bytes = HEADER_BYTES
        self._incomplete.size_bytes += HEADER_BYTES
        self._incomplete.add(batch)
        queue.add(batch, self._config.batch_limit_bytes(len(queue.unsent) + len(queue.in_flight)))
        self._sender.queues[queue] = None
        return batch

    # --- metadata

    def topics_in_use(self) -> list[str]:
        """Return the recently used topics, and mark the metadata of idle topics as expired."""
        self._place_deferred()
        idle_since = self._loop.time() - _METADATA_MAX_IDLE_S
        for topic in self.topics.values():
            if topic.last_used < idle_since:
                topic.partition_count = 0
        return [name for name, topic in self.topics.items() if topic.partition_count]

    def update(self, info: TopicInfo) -> None:
        """Update the producer's queues with a topic's new metadata.

        Unsent batches for a partition without a leader move to other partitions, unless a key, an
        explicit partition or a custom partitioner placed them. Records for a partition that no
        longer exists are partitioned again, or fail if their partition was explicit.
        """
        self._place_deferred()
        if info.error_code or not info.partitions:
            return
        topic = self.topics.setdefault(info.name, TopicQueues(info.name))
        if not topic.partition_count:
            topic.last_used = self._loop.time()
        topic.partition_count, topic.topic_id = len(info.partitions), info.topic_id
        available = set(available_partitions(info))
        if available and topic.sticky.batch and topic.sticky.batch.partition not in available:
            topic.sticky.batch = None
        for queue in list(topic.queues.values()):
            if queue.partition in info.partitions:
                queue.topic_id = info.topic_id
            if queue.topic_id != info.topic_id and not queue.in_flight:
                # The topic was recreated with fewer partitions, so a resent record cannot be a
                # duplicate.
                self._reroute(topic, [*queue.retries, *queue.unsent])
            elif available and queue.partition not in available and not self._partitioner:
                movable = [each for each in queue.unsent if not (each.pinned or each.has_keys)]
                self._reroute(topic, movable)

    def _reroute(self, topic: TopicQueues, batches: list[ProducerBatch]) -> None:
        for batch in batches:
            batch.limit_bytes = 0
            if batch.pinned:
                gone = no_such_partition(topic.name, topic.partition_count, batch.partition)
                self._incomplete.complete(batch, gone)
            elif batch.payloads:
                moved = [
                    self.append_accepted(
                        topic, None, time_ms, key_and_value(payload)[0], payload, batch.deadline
                    )
                    for time_ms, payload in zip(batch.timestamps, batch.payloads, strict=True)
                    # A rejected record fails the rest of its transaction, including this batch.
                    if not batch.done
                ]
                self._incomplete.forward(batch, moved)
