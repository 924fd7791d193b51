"""Which partition a record goes to.

A key's partition is `murmur2(key) & 0x7fffffff` modulo the number of partitions, so that clients in
all languages which follow Java agree. Records without a key stick to one partition for a batch and
then move to another (KIP-480).
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from struct import Struct
from typing import Final, TypeAlias

from minikafka_client.cluster import TopicInfo
from minikafka_client.errors import ConfigError
from minikafka_client.producer.record import check_partition

Partitioner: TypeAlias = Callable[[bytes | None, list[int], list[int]], int]
"""(serialized key, all partitions, those with a leader) to partition, as in aiokafka."""

_SEED: Final = 0x9747B28C
_M: Final = 0x5BD1E995
_MASK: Final = 0xFFFFFFFF
_words: Final = Struct("<I").iter_unpack
_CACHED_KEYS: Final = 1 << 16
_CACHED_KEY_MAX_BYTES: Final = 64


def murmur2(data: bytes) -> int:
    """The 32-bit murmur2 hash with Kafka's seed, unsigned."""
    length = len(data)
    h = _SEED ^ length
    whole = length & ~3
    for (word,) in _words(data[:whole]):
        k = word * _M & _MASK
        h = (h * _M ^ (k ^ k >> 24) * _M) & _MASK
    if whole < length:
        h = (h ^ int.from_bytes(data[whole:], "little")) * _M & _MASK
    h = (h ^ h >> 13) * _M & _MASK
    return h ^ h >> 15


class KeyHashes(dict[bytes, int]):
    """`hashes[key] % partition_count` is the partition of a key.

    Hashing is the dearest step of `send` and keys tend to repeat, so short ones are remembered, in
    at most 11 MiB (ADR 27).
    """

    def __missing__(self, key: bytes) -> int:
        hashed = murmur2(key) & 0x7FFFFFFF
        if len(key) <= _CACHED_KEY_MAX_BYTES:
            if len(self) >= _CACHED_KEYS:
                self.clear()
            self[key] = hashed
        return hashed


def other_partition(random: Random, available: list[int], current: int) -> int:
    """Another one of the available partitions if there is any."""
    choice = available[int(random.random() * len(available))]
    if choice == current and len(available) > 1:
        choice = available[(available.index(choice) + 1) % len(available)]
    return choice


def available_partitions(topic: TopicInfo) -> list[int]:
    """The partitions that have a leader."""
    return [number for number, partition in topic.partitions.items() if partition.leader >= 0]


def custom_partition(partitioner: Partitioner, topic: TopicInfo, key: bytes | None) -> int:
    """The choice of the application's partitioner. Raises ConfigError if it makes none."""
    partitions = list(topic.partitions)
    try:
        chosen = check_partition(partitioner(key, partitions, available_partitions(topic)))
    except Exception as error:
        raise ConfigError(f"{topic.name}: the partitioner failed: {error!r}") from error
    if chosen not in topic.partitions:
        raise no_such_partition(topic.name, len(partitions), chosen)
    return chosen


def no_such_partition(topic: str, partition_count: int, partition: int) -> ConfigError:
    """The error for a partition that the topic does not have."""
    return ConfigError(f"{topic} has no partition {partition}, only 0 to {partition_count - 1}")
