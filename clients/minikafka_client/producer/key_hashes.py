"""Computes murmur2, the hash with which Kafka's Java client chooses a key's partition.

Hashing is the most expensive step of `send`. Python's arithmetic costs little more for a long
integer than for a short one, so this module packs many 32-bit words into one integer and operates
on all of them at once. For a UUID in text form, that saves a quarter of the time, or four fifths
when 256 keys are packed together (`timeit` with CPython 3.11). The cache's measurements are in
docs/design/sdk.md#record-encoding.
"""

from collections.abc import Iterable
from itertools import groupby
from struct import Struct
from typing import Final

_SEED: Final = 0x9747B28C
_M: Final = 0x5BD1E995
_MASK: Final = 0xFFFFFFFF
_POSITIVE: Final = 0x7FFFFFFF
_CACHED_KEYS: Final = 1 << 16
CACHED_KEY_MAX_BYTES: Final = 64

_MIN_WORDS: Final = 5
"""For fewer words than this, packing costs more than it saves."""
_MAX_KEY_WORDS: Final = 64
"""For a longer key, the intermediate hash grows too long to be masked only at the end."""
_MAX_WORDS: Final = 256
_ONES: Final = int.from_bytes(b"\1\0\0\0" * _MAX_WORDS, "little")
_EVEN_WORDS: Final = int.from_bytes(b"\xff\xff\xff\xff\0\0\0\0" * (_MAX_WORDS // 2), "little")
_ODD_WORDS: Final = _EVEN_WORDS << 32
_LOW_BYTES: Final = _ONES * 0xFF
_WORDS: Final = tuple(Struct(f"<{count}I") for count in range(_MAX_WORDS + 1))
_each_word: Final = _WORDS[1].iter_unpack
_from_bytes: Final = int.from_bytes


def murmur2(data: bytes) -> int:
    """Return the unsigned 32-bit murmur2 hash of `data`, with Kafka's seed."""
    length = len(data)
    h = _SEED ^ length
    whole = length & ~3
    if _MIN_WORDS <= (count := length >> 2) <= _MAX_KEY_WORDS:
        mixed = _mix(_from_bytes(data[:whole], "little"))
        for k in _WORDS[count].unpack(mixed.to_bytes(whole, "little")):
            h = h * _M ^ k
        h &= _MASK
    else:
        for (word,) in _each_word(data[:whole]):
            k = word * _M & _MASK
            h = (h * _M ^ (k ^ k >> 24) * _M) & _MASK
    if whole < length:
        h = (h ^ _from_bytes(data[whole:], "little")) * _M & _MASK
    h = (h ^ h >> 13) * _M & _MASK
    return h ^ h >> 15


def _multiply(words: int) -> int:
    """Multiply each packed word by murmur2's constant, modulo 2**32.

    Even and odd words are multiplied separately, so that no product overflows into its neighbour.
    """
    return (words & _EVEN_WORDS) * _M & _EVEN_WORDS | (words & _ODD_WORDS) * _M & _ODD_WORDS


def _mix(words: int) -> int:
    words = _multiply(words)
    return _multiply(words ^ words >> 24 & _LOW_BYTES)


def _positive_hashes(keys: list[bytes]) -> tuple[int, ...]:
    """Hash up to 256 keys of equal length, with one packed word for each key."""
    length, ones = len(keys[0]), _ONES >> 32 * (_MAX_WORDS - len(keys))
    padding, width = bytes(-length % 4), (length + 3) // 4
    table = memoryview(padding.join(keys) + padding).cast("I")
    h = ones * (_SEED ^ length)
    for index in range(width):
        column = _from_bytes(table[index::width].tobytes(), "little")
        h = _multiply(h) ^ _mix(column) if index < length // 4 else _multiply(h ^ column)
    h = _multiply(h ^ h >> 13 & ones * (_MASK >> 13))
    h = (h ^ h >> 15 & ones * (_MASK >> 15)) & ones * _POSITIVE
    return _WORDS[len(keys)].unpack(h.to_bytes(4 * len(keys), "little"))


class KeyHashes(dict[bytes, int]):
    """A cache of key hashes. `hashes[key] % partition_count` is the partition of a key.

    Keys tend to repeat, so the hashes of short keys are cached in at most 11 MiB.
    """

    def __missing__(self, key: bytes) -> int:
        hashed = murmur2(key) & _POSITIVE
        if len(key) <= CACHED_KEY_MAX_BYTES:
            if len(self) >= _CACHED_KEYS:
                self.clear()
            self[key] = hashed
        return hashed

    def preload(self, keys: Iterable[bytes | None]) -> None:
        """Cache the hashes of a few thousand keys, which is cheaper than hashing each by itself."""
        new = [key for key in keys if key and len(key) <= CACHED_KEY_MAX_BYTES and key not in self]
        if len(self) + len(new) > _CACHED_KEYS:
            self.clear()
        for _, group in groupby(sorted(new, key=len), len):
            alike = list(group)
            for start in range(0, len(alike) - _MIN_WORDS, _MAX_WORDS):
                part = alike[start : start + _MAX_WORDS]
                self.update(zip(part, _positive_hashes(part), strict=True))
