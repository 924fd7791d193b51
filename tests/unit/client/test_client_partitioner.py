"""Keys map to the same partitions as in Java's producer. The hashes come from Kafka's tests."""

from random import Random

import pytest
from aiokafka import partitioner  # type: ignore[import-untyped]  # it has none

from minikafka_client.producer.key_hashes import KeyHashes, murmur2


@pytest.mark.parametrize(
    ("key", "signed"),
    [
        (b"21", -973932308),
        (b"foobar", -790332482),
        (b"a-little-bit-long-string", -985981536),
        (b"a-little-bit-longer-string", -1486304829),
        (b"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58897971),
        (b"abc", 479470107),
    ],
)
def test_murmur2_matches_the_java_client(key: bytes, signed: int) -> None:
    assert murmur2(key) == signed & 0xFFFFFFFF


def test_cached_and_uncached_keys_get_aiokafkas_partition() -> None:
    random, hashes, partitions = Random(0), KeyHashes(), list(range(12))
    keys = [random.randbytes(length) for length in range(140) for _ in range(5)]
    expected = [partitioner.DefaultPartitioner()(key, partitions, partitions) for key in keys]
    assert [hashes[key] % 12 for key in keys * 2] == expected * 2


def test_hash_cache_is_bounded_and_skips_long_keys() -> None:
    hashes = KeyHashes()
    for key in (b"k" * 65, *(b"%d" % number for number in range(70_000)), b"l" * 65):
        assert hashes[key] >= 0
        assert len(hashes) <= 65_536
    assert max(map(len, hashes)) == 5


def test_keys_that_are_hashed_together_or_are_long_get_aiokafkas_hash() -> None:
    random, hashes = Random(1), KeyHashes()
    lengths = [*range(70)] * 8 + [36] * 600 + [*range(254, 266)]
    keys = [*map(random.randbytes, lengths), *(b"\xff" * length for length in lengths)]
    hashes.preload([None, *keys])
    assert len(hashes) > 1000
    assert [hashes[key] for key in keys] == [partitioner.murmur2(key) & 0x7FFFFFFF for key in keys]
