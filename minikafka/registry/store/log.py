"""Reads and appends the record batches of the registry's topic.

All registry instances write with the same producer id, as if they were one idempotent producer.
Each instance derives the next sequence number from the last batch that it has read, and the
partition leader appends a batch only if it has the next sequence number (KIP-98). An instance that
has not read all earlier batches therefore cannot append (docs/design/tools.md#concurrent-writers).

A broker accepts any sequence number after `producer.id.expiration.ms` without a write. An instance
reads the topic to its end just before it computes a batch, so an outdated batch could be appended
only if it were delayed for that whole time.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple
from uuid import NIL, UUID

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    TopicRequest,
)
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    PartitionData,
)
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from minikafka.records.batch import BatchHeader, has_valid_crc, next_sequence, walk
from minikafka.records.builder import build_batch
from minikafka.records.errors import CorruptRecordError
from minikafka.records.limits import STORED_LIMITS
from minikafka.records.record import Record, decode_batch
from minikafka.runtime.clock import WallClock
from minikafka_client import BrokerError, CorruptData, Timeout, TopicPartition
from minikafka_client.aborted_transactions import AbortedTransactions
from minikafka_client.cluster import COORDINATOR, Cluster
from minikafka_client.config import ClientConfig
from minikafka_client.offsets import EARLIEST, LATEST, FoundOffset, ask_leaders, no_leader

PRODUCER_ID: Final = int.from_bytes(b"_schemas")
"""The producer id of all instances. Clusters count their ids from 0, and never get this far."""

_READ_COMMITTED: Final = 1
_FETCH_BYTES: Final = 1 << 20
_REQUEST_TIMEOUT_S: Final = 5.0
_LAST_FETCHED_EPOCH_SINCE: Final = 12

KeyAndValue = tuple[bytes | None, bytes | None]


class Batch(NamedTuple):
    """One record batch from the registry's topic.

    `sequence` is its base sequence number, or None if a different registry implementation wrote it.
    """

    sequence: int | None
    records: list[Record]


class SchemaLog:
    """Reads and appends to the single partition of the registry's topic, and tracks the read
    position.

    The methods do not retry. They raise ClientError if an attempt fails.

    Attributes:
        topic_id: The id of the topic that is being read, or None if the topic does not exist.
        generation: A number that increases whenever the records read so far become invalid, for
            example because the topic was deleted. Reading then starts again from the beginning.
        sequence: The producer sequence number that the next batch must have, according to the
            batches read so far.
    """

    def __init__(self, config: ClientConfig, topic: str) -> None:
        self.topic = topic
        self.topic_id: UUID | None = None
        self.generation = 0
        self.sequence = 0
        self._cluster = Cluster(config)
        self._offset: int | None = None
        self._last_epoch = -1
        self._end_offset = 0
        self._is_located = False

    @property
    def is_at_end(self) -> bool:
        """Whether all records that were committed when the last `read` began have been read."""
        return self.topic_id is None or (self._offset or 0) >= self._end_offset

    async def close(self) -> None:
        await self._cluster.close()

    async def reopen(self) -> None:
        """Reconnect to the cluster, and increment `generation` so that the topic is read again from
        the beginning.
        """
        previous, self._cluster = self._cluster, Cluster(self._cluster.config)
        await previous.close()
        self.rewind()

    async def read(self) -> list[Batch]:
        """Return the next committed batches, without waiting for new ones."""
        # Every failure leaves this unset, so that the next attempt looks for the leader again.
        was_located, self._is_located = self._is_located, False
        if not was_located:
            await self._locate()
        if self.topic_id is None:
            return []
        data = await self._fetch()
        if data.error_code == ErrorCode.OFFSET_OUT_OF_RANGE or data.diverging_epoch is not None:
            self.rewind()
            raise BrokerError(ErrorCode.OFFSET_NOT_AVAILABLE, self.topic, "the log was truncated")
        self._check(data.error_code)
        try:
            batches = self._advance(data)
        except CorruptRecordError as error:
            raise CorruptData(f"{self.topic}-0 from offset {self._offset}: {error}") from error
        self._is_located = True
        return batches

    async def append(self, sequence: int, records: Sequence[KeyAndValue]) -> None:
        """Send a batch with the given `sequence` number to the partition leader, which appends it
        unless that number is already used.

        The outcome of this call does not show whether the batch was appended. The leader reports
        success if it mistakes the batch for a duplicate of another instance's batch, and the batch
        may be appended even if the call fails. The caller must read the log to find out.
        """
        now_ms = WallClock().now_ms()
        batch = build_batch(
            [(now_ms, key, value, ()) for key, value in records],
            producer_id=PRODUCER_ID,
            producer_epoch=0,
            base_sequence=sequence,
        )
        data = TopicProduceData(
            name=self.topic,
            topic_id=self.topic_id or NIL,
            partition_data=[PartitionProduceData(index=0, records=batch)],
        )
        timeout_ms = int(_REQUEST_TIMEOUT_S * 1000)
        request = ProduceRequest(acks=-1, timeout_ms=timeout_ms, topic_data=[data])
        # A second connection keeps reads from queuing behind a write that waits for replicas.
        connection, deadline = COORDINATOR - self._leader(), self._deadline() + 1
        response = await self._cluster.ask(connection, request, ProduceResponse, deadline)
        for topic in response.responses:
            for each in topic.partition_responses:
                self._check(each.error_code, each.error_message)

    async def expected_sequence(self) -> int | None:
        """Return the sequence number that the leader expects next, or None if it accepts any."""
        request = DescribeProducersRequest(
            topics=[TopicRequest(name=self.topic, partition_indexes=[0])]
        )
        response = await self._cluster.ask(
            self._leader(), request, DescribeProducersResponse, self._deadline()
        )
        for partition in (each for topic in response.topics for each in topic.partitions):
            self._check(partition.error_code, partition.error_message)
            for each in partition.active_producers:
                if each.producer_id == PRODUCER_ID:
                    return next_sequence(each.last_sequence, 1)
        return None

    def rewind(self) -> None:
        """Increment `generation`, and read the topic again from the beginning."""
        self.generation += 1
        self.sequence, self._offset, self._last_epoch = 0, None, -1
        self._is_located = False

    async def _locate(self) -> None:
        """Look up the topic's id, its partition leader and its end offset.

        If reading has not started yet, also set the read position to the log start offset.
        """
        await self._cluster.refresh([self.topic], _REQUEST_TIMEOUT_S, create=False)
        info = self._cluster.topics.get(self.topic)
        topic_id = None
        if info is not None and info.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            self._check(info.error_code)
            topic_id = info.topic_id
        if topic_id != self.topic_id:
            self.topic_id = topic_id
            self.rewind()
        if topic_id is not None:
            # Unlike Fetch, ListOffsets fails while a new leader's high watermark lags (KIP-207).
            self._end_offset = await self._offset_at(LATEST)
            if self._offset is None:
                self._offset = await self._offset_at(EARLIEST)

    async def _offset_at(self, edge: int) -> int:
        partition = TopicPartition(self.topic, 0)
        found: dict[TopicPartition, FoundOffset] = {}
        await ask_leaders(
            self._cluster, {partition: edge}, found, self._deadline(), _READ_COMMITTED
        )
        return found[partition].offset

    async def _fetch(self) -> PartitionData:
        def request(version: int) -> FetchRequest:
            wanted = FetchPartition(
                current_leader_epoch=self._cluster.leader_epoch(self.topic, 0),
                fetch_offset=self._offset or 0,
                last_fetched_epoch=self._last_epoch if version >= _LAST_FETCHED_EPOCH_SINCE else -1,
                partition_max_bytes=_FETCH_BYTES,
            )
            topic_id = self.topic_id or NIL
            topic = FetchTopic(topic=self.topic, topic_id=topic_id, partitions=[wanted])
            return FetchRequest(isolation_level=_READ_COMMITTED, topics=[topic])

        response = await self._cluster.ask(self._leader(), request, FetchResponse, self._deadline())
        self._check(response.error_code)
        for topic in response.responses:
            for data in topic.partitions:
                return data
        raise Timeout(f"{self.topic}-0: the broker is throttling the registry because of a quota")

    def _advance(self, data: PartitionData) -> list[Batch]:
        """Decode and return the fetched batches, and advance the read position past them.

        If any batch is unreadable, the position does not change.
        """
        batches, offset, epoch, sequence = [], self._offset, self._last_epoch, self.sequence
        for header, records in _committed(data):
            offset, epoch = header.next_offset, header.partition_leader_epoch
            is_own = header.producer_id == PRODUCER_ID
            if is_own:
                sequence = next_sequence(header.last_sequence, 1)
            batches.append(Batch(header.base_sequence if is_own else None, records))
        self._offset, self._last_epoch, self.sequence = offset, epoch, sequence
        # No batches before the end means that compaction has removed all that remained.
        self._end_offset = data.last_stable_offset if batches else 0
        return batches

    def _leader(self) -> int:
        leader = self._cluster.leader(self.topic, 0)
        if leader < 0:
            raise no_leader(self._cluster, self.topic, 0)
        return leader

    def _deadline(self) -> float:
        return self._cluster.deadline(_REQUEST_TIMEOUT_S)

    def _check(self, code: int, message: str | None = None) -> None:
        if code:
            raise BrokerError(code, f"{self.topic}-0", message)


def _committed(data: PartitionData) -> Iterator[tuple[BatchHeader, list[Record]]]:
    """Yield the header and the records of each fetched batch.

    For transaction markers and batches of aborted transactions, the list of records is empty.
    """
    view = memoryview(data.records or b"")  # type: ignore[arg-type]  # Only brokers have Regions.
    aborted = AbortedTransactions(data.aborted_transactions or ())
    for at, header in walk(view):
        raw = view[at : at + header.size_bytes]
        if not has_valid_crc(raw):
            raise CorruptRecordError(f"wrong CRC of the batch at offset {header.base_offset}")
        is_hidden = aborted.covers(header, raw) or header.is_control
        yield header, [] if is_hidden else decode_batch(raw, STORED_LIMITS)
