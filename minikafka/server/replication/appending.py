"""Appends batches to partitions, after the checks that Kafka makes, in Kafka's order.

`RecordAppender.append` alone decides whether a client's batch may be written.
`append_own_batch` takes those that a broker makes: of coordinators, and transaction markers.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.protocol.apis import VERSION_OF_TOPIC_IDS
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.records.batch import TRANSACTIONAL_BIT, BatchHeader
from minikafka.records.validation import require_one_batch, validate
from minikafka.server.metadata.topic_names import INTERNAL_TOPICS
from minikafka.server.replication.appended import Appended

if TYPE_CHECKING:
    from minikafka.runtime.clock import WallClock
    from minikafka.server.log.producers.verification_state import VerificationState
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.replication.partition import Partition
    from minikafka.server.replication.purgatory import Purgatory
    from minikafka.server.replication.replica_manager import ReplicaManager
    from minikafka.server.replication.requested_partition import RequestedPartition

ADMIN_CLIENT: Final = "__admin_client"
"""The one client id that may write to internal topics."""
_ACKS_ALL: Final = -1
_VALID_ACKS: Final = (-1, 1, 0)


class RecordAppender:
    """Appends batches to the partitions that this broker leads, and wakes who waits for them."""

    __slots__ = ("_image", "_purgatory", "_replicas", "_wall_clock")

    def __init__(
        self,
        *,
        replicas: ReplicaManager,
        purgatory: Purgatory,
        image: MetadataImage,
        wall_clock: WallClock,
    ) -> None:
        self._replicas = replicas
        self._purgatory = purgatory
        self._image = image
        self._wall_clock = wall_clock

    def append(
        self,
        requested: RequestedPartition,
        records: memoryview | None,
        acks: int,
        api_version: int,
        client_id: str | None = None,
        verified: VerificationState | None = None,
    ) -> Appended:
        """Check and append the one batch in `records`, which is changed in place.

        `verified` is what `transaction_verification` says of a transactional one.
        Raises KafkaError: 3, 100 unknown, 2, 10, 18, 32, 76, 87 for the batch, 21 acks, 17 internal
        topic, 6 not the leader, 48 transactions, 19 below the minimum ISR, 45, 47 for the sequence,
        56 storage. After any of them the log is as it was.
        """
        partition = self._replicas.find(requested.topic, requested.topic_id, requested.index)
        topic = self._topic_name(requested, api_version) if partition is None else partition.topic
        batch = require_one_batch(records, api_version)
        if acks not in _VALID_ACKS:
            raise KafkaError(ErrorCode.INVALID_REQUIRED_ACKS)
        if topic in INTERNAL_TOPICS and client_id != ADMIN_CLIENT:
            raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION)
        if partition is None:
            raise self._replicas.absence(topic, requested.index)
        requested.partition = partition
        if not partition.is_leader:
            raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        wall_ms = self._wall_clock.now_ms()
        batch, header = validate(batch, partition.rules, wall_ms, partition.name)
        return self._append(partition, batch, header, acks, wall_ms, verified)

    def append_own_batch(
        self, partition: Partition, batch: memoryview, header: BatchHeader, wall_ms: int
    ) -> Appended:
        """Append with acks=all what this broker has made. Raises KafkaError 6, 19, 47, 56."""
        if not partition.is_leader:
            raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        if header.producer_id >= 0:
            partition.log.producers.check_epoch(header.producer_id, header.producer_epoch)
        return self._append(partition, batch, header, _ACKS_ALL, wall_ms, is_clients=False)

    def _append(
        self,
        partition: Partition,
        batch: memoryview,
        header: BatchHeader,
        acks: int,
        wall_ms: int,
        verified: VerificationState | None = None,
        is_clients: bool = True,
    ) -> Appended:
        """Append a checked batch, and wake who waits for it. Raises KafkaError 19, 45-48, 56."""
        if header.attributes & TRANSACTIONAL_BIT and is_clients:
            partition.log.producers.check_transaction(header, verified)
        try:
            appended = partition.append(batch, header, acks, wall_ms, is_clients)
        except OSError as error:
            self._replicas.storage_failed(partition, error)
            raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR) from error
        if (traffic := partition.traffic) is not None:
            traffic.produce_requests += 1
            traffic.bytes_in += len(batch)
            traffic.messages_in += header.record_count
        self._purgatory.appended(partition)
        return appended

    def _topic_name(self, requested: RequestedPartition, api_version: int) -> str:
        """Raises KafkaError 3, 100 for what is not in the metadata."""
        if api_version >= VERSION_OF_TOPIC_IDS:
            topic = self._image.topics_by_id.get(requested.topic_id)
            if topic is None:
                raise KafkaError(ErrorCode.UNKNOWN_TOPIC_ID)
        else:
            topic = self._image.topics.get(requested.topic)
        if topic is None or requested.index not in topic.partitions:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return topic.name
