"""A compact hash table from record keys to offsets, for logs with millions of keys (ADR 65)."""

from _blake2 import blake2b
from collections.abc import Iterator
from struct import Struct

from minikafka.runtime.slices import Steps

PACKED_ENTRY_BYTES = 24
"""The memory used by one key, including its share of the bucket's overhead."""

_KEYS_PER_BUCKET = 48
_DIGEST = Struct("<I14s")  # The first part selects the bucket, and the second part is stored.
_ENTRY = Struct("<14sq")


class PackedOffsets:
    """Maps about `capacity` keys to offsets, without a Python object for each key.

    Each bucket is a byte string of (digest, offset) entries. As in Kafka, keys with the same digest
    are taken to be equal. A digest is as unlikely to match across two entries as it is to collide.
    """

    def __init__(self, capacity: int) -> None:
        self._buckets = [b""] * max(capacity // _KEYS_PER_BUCKET, 1000)
        self.key_count = 0

    def put(self, key: bytes, offset: int) -> None:
        index, digest = self._locate(key)
        bucket = self._buckets[index]
        at = bucket.find(digest)
        if at < 0:
            self.key_count += 1
        else:
            bucket = bucket[:at] + bucket[at + _ENTRY.size :]
        self._buckets[index] = bucket + _ENTRY.pack(digest, offset)

    def get(self, key: bytes, default: int) -> int:
        index, digest = self._locate(key)
        bucket = self._buckets[index]
        at = bucket.find(digest)
        return default if at < 0 else int(_ENTRY.unpack_from(bucket, at)[1])

    def values(self) -> Iterator[int]:
        return (offset for bucket in self._buckets for _, offset in _ENTRY.iter_unpack(bucket))

    def free(self) -> Steps[None]:
        """Release the table's memory in steps. The table cannot be used afterwards."""
        while self._buckets:
            del self._buckets[-1000:]
            yield

    def _locate(self, key: bytes) -> tuple[int, bytes]:
        number, digest = _DIGEST.unpack(blake2b(key, digest_size=_DIGEST.size).digest())
        return number % len(self._buckets), digest
