"""Chooses the partition of a record.

A key's partition is `murmur2(key) & 0x7fffffff` modulo the number of partitions, as in the Java
client. Records without a key go to one partition until a batch is full, and then to another
(KIP-480).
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
"""A function that takes the serialized key, all partition numbers, and the numbers of the
partitions that have a leader, and returns a partition number. aiokafka uses the same signature.
"""

_SEED: Final = 0x9747B28C
_M: Final = 0x5BD1E995
_MASK: Final = 0xFFFFFFFF
_words: Final = Struct("<I").iter_unpack
_CACHED_KEYS: Final = 1 << 16
_CACHED_KEY_MAX_BYTES: Final = 64


def murmur2(data: bytes) -> int:
    """Return the unsigned 32-bit murmur2 hash of `data`, with Kafka's seed."""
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
    """A cache of key hashes. `hashes[key] % partition_count` is the partition of a key.

    Hashing is the most expensive step of `send` and keys tend to repeat, so the hashes of short
    keys are cached in at most 11 MiB (ADR 27).
    """

    def __missing__(self, key: bytes) -> int:
        hashed = murmur2(key) & 0x7FFFFFFF
        if len(key) <= _CACHED_KEY_MAX_BYTES:
            if len(self) >= _CACHED_KEYS:
                self.clear()
            self[key] = hashed
        return hashed


def other_partition(random: Random, available: list[int], current: int) -> int:
    """Return a random available partition, different from `current` if possible."""
    choice = available[int(random.random() * len(available))]
    if choice == current and len(available) > 1:
        choice = available[(available.index(choice) + 1) % len(available)]
    return choice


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
