"""Chooses the partition of a record.

A key's partition is `murmur2(key) & 0x7fffffff` modulo the number of partitions, as in the Java
client. Records without a key go to one partition until its batch is full or sent (KIP-480), and
are spread evenly by bytes (KIP-794).

The partitioner `consistent_random`, librdkafka's default, hashes with CRC-32 instead, and treats an
empty key like a missing one.

For records without a key, Java's producer switches partitions after `batch.size` bytes. That is
equally even in the long run, but a program that awaits a few hundred small records would write them
all to one partition.
"""

from collections.abc import Callable, Mapping
from random import Random
from typing import Final, Literal

from minikafka_client.cluster import TopicInfo
from minikafka_client.errors import ConfigError
from minikafka_client.producer.batch import ProducerBatch
from minikafka_client.producer.partition_queue import PartitionQueue
from minikafka_client.producer.record import check_partition

type Partitioner = Callable[[bytes | None, list[int], list[int]], int]
"""A function that takes the serialized key, all partition numbers, and the numbers of the
partitions that have a leader, and returns a partition number. aiokafka uses the same signature.
"""

type PartitionerName = Literal["murmur2_random", "consistent_random"]
"""The built-in partitioners, under the names that librdkafka gives them."""

_COMPARED_PARTITIONS: Final = 16
"""The size of the random sample from which the next partition of a large topic is chosen."""


class StickyPartitioner:
    """Spreads a topic's records without a key. They go into `batch` for as long as it has room.

    A slow broker's batches stay open longer and grow larger. If the partitions simply took turns,
    that broker would get most of the records.
    """

    def __init__(self, queues: Mapping[int, PartitionQueue]) -> None:
        self.batch: ProducerBatch | None = None
        self._queues = queues
        self._initial_bytes = 0
        self._received_bytes: dict[int, int] = {}
        self._floor_bytes = 0
        """The least that any partition counts as having received. Without it, a new or recovered
        partition would get all records until it had caught up.
        """

    def next_partition(self, random: Random, available: list[int]) -> int:
        """Choose the partition with the fewest waiting batches, and then with the fewest bytes."""
        if self.batch is not None:
            added_bytes = self.batch.size_bytes - self._initial_bytes
            self._received_bytes[self.batch.partition] = self._floor_bytes + added_bytes
            self.batch = None
        compared = random.sample(available, min(len(available), _COMPARED_PARTITIONS))
        chosen = min(compared, key=self._load)
        _, self._floor_bytes = self._load(chosen)
        return chosen

    def stick_to(self, batch: ProducerBatch) -> None:
        self.batch, self._initial_bytes = batch, batch.size_bytes

    def _load(self, partition: int) -> tuple[int, int]:
        queue = self._queues.get(partition)
        waiting = 0 if queue is None else len(queue.unsent) + len(queue.retries)
        return waiting, max(self._received_bytes.get(partition, 0), self._floor_bytes)


def available_partitions(topic: TopicInfo) -> list[int]:
    return [number for number, partition in topic.partitions.items() if partition.leader >= 0]


def custom_partition(partitioner: Partitioner, topic: TopicInfo, key: bytes | None) -> int:
    """Call the application's partitioner and return the partition that it chooses.

    Raise ConfigError if the partitioner fails or returns an invalid partition number.
    """
    partitions = list(topic.partitions)
    try:
        chosen = check_partition(partitioner(key, partitions, available_partitions(topic)))
    except Exception as error:
        raise ConfigError(f"{topic.name}: the partitioner failed: {error!r}") from error
    if chosen not in topic.partitions:
        raise no_such_partition(topic.name, len(partitions), chosen)
    return chosen


def no_such_partition(topic: str, partition_count: int, partition: int) -> ConfigError:
    return ConfigError(f"{topic} has no partition {partition}, only 0 to {partition_count - 1}")
