"""Which offset is the newest of each key: what one pass of compaction remembers.

The map is bounded by `log.cleaner.dedupe.buffer.size`. What did not fit is left to the next pass:
`latest_offset` says up to where the log has been looked at, everything behind it stays.

Offsets are those of `record_offsets`, which need no decoding.

Keys shorter than a digest, UUIDs among them, are kept as they are, longer ones as BLAKE2 digests,
so that memory does not grow with them. (Kafka keeps MD5 digests of all.)

One large dict would stop the loop for many milliseconds whenever it grows. So keys go into a small
one, and when that is full its entries are spread over many shards.
"""

from _blake2 import blake2b
from collections.abc import Iterable, Iterator
from itertools import chain, islice
from struct import Struct

from minikafka.records.boundaries import FIRST_OF_LENGTH
from minikafka.records.varint import MalformedRecordError, read_varint

ENTRY_BYTES = 160
"""Memory of one entry with a long key."""

NO_OFFSET = -1

_KEYS_PER_STEP = 100
_KEY_LENGTH = [-1 if byte & 1 else byte >> 1 for byte in range(128)]
_DIGEST_BYTES = 47  # with its header the most that fits into an allocation of 80 bytes
RECENT_KEYS_MAX = 20_000
_SHARDS = 256
_MASK = _SHARDS - 1
_ENTRIES_PER_STEP = 300
_unpack_head = Struct("7B").unpack_from  # no record is shorter


class OffsetMap:
    """Key → offset of its newest record, for at most about `capacity` keys.

    `latest_offset` is the last offset that was looked at, -1 at first.
    """

    def __init__(self, memory_bytes: int, load_factor: float = 1.0) -> None:
        self.capacity = max(1, int(memory_bytes * load_factor) // ENTRY_BYTES)
        self.latest_offset = NO_OFFSET
        self._size_bound = 0
        self._recent: dict[bytes, int] = {}
        self._shards: list[dict[bytes, int]] = [{} for _ in range(_SHARDS)]

    @property
    def is_full(self) -> bool:
        """Whether it holds as many keys as it may."""
        if self._size_bound >= self.capacity:  # it counts records, which is cheaper than new keys
            self._size_bound = len(self._recent) + sum(map(len, self._shards))
        return self._size_bound >= self.capacity

    @property
    def has_older_offsets(self) -> bool:
        """Whether `newest_offsets` may name some that are not the newest of their keys."""
        return bool(self._recent) and any(self._shards)

    def latest(self, key: bytes) -> int:
        """Offset of the newest record of `key`, -1 if it has none."""
        if len(key) >= _DIGEST_BYTES:
            key = blake2b(key, digest_size=_DIGEST_BYTES).digest()
        if (offset := self._recent.get(key)) is not None:
            return offset
        return self._shards[hash(key) & _MASK].get(key, NO_OFFSET)

    def put_records(self, data: bytes, at: int, offsets: range) -> Iterator[None]:
        """Take the keys of the records with these offsets, which begin at `at` of decompressed
        data; yields after each step, and may be abandoned there.

        Raises MalformedRecordError, IndexError, struct.error.
        """
        while offsets:
            count = min(len(offsets), _KEYS_PER_STEP)
            at = self._put_each(data, at, offsets[:count])
            self._size_bound += count
            offsets = offsets[count:]
            yield
            if len(self._recent) >= RECENT_KEYS_MAX:
                yield from self._spread_recent()

    def _spread_recent(self) -> Iterator[None]:
        recent, shards = self._recent, self._shards
        while recent:
            for _ in range(min(len(recent), _ENTRIES_PER_STEP)):
                key, offset = recent.popitem()
                shards[hash(key) & _MASK][key] = offset
            yield

    def _put_each(self, data: bytes, at: int, offsets: range) -> int:
        """Returns the position after the records. The usual widths of varints are inlined."""
        recent = self._recent
        for offset in offsets:
            # Named for a length of two bytes, and timestamp and offset deltas of one.
            low, high, attributes, stamp, delta, key_length, following = _unpack_head(data, at)
            head_bytes = 6
            if low < 0x80:
                high, following, head_bytes = 0, key_length, 5
                stamp, delta, key_length = attributes, stamp, delta
            if stamp >= 0x80:
                head_bytes += 1
                stamp, delta, key_length = delta, key_length, following
                following = data[at + head_bytes]
            if delta >= 0x80:
                head_bytes += 1
                delta, key_length = key_length, following
            if high < 0x80 and stamp < 0x80 and delta < 0x80 and key_length < 0x80:
                key_at = at + head_bytes
                length = _KEY_LENGTH[key_length]
                at += FIRST_OF_LENGTH[low] + high * 64
            else:
                length, key_at, at = _find_key(data, at)
            if length >= 0:
                key = data[key_at : key_at + length]
                if length >= _DIGEST_BYTES:
                    key = blake2b(key, digest_size=_DIGEST_BYTES).digest()
                recent[key] = offset
        if at > len(data):
            raise MalformedRecordError("the last record is cut short")
        return at

    def newest_offsets(self) -> Iterator[Iterable[int]]:
        """The offsets of all keys, and some older ones of recent keys; in small parts whose number
        does not depend on the hash seed."""
        offsets = chain.from_iterable(each.values() for each in (self._recent, *self._shards))
        while part := list(islice(offsets, _ENTRIES_PER_STEP)):
            yield part

    def clear(self) -> Iterator[None]:
        """Forget everything, a small part with each step."""
        self.latest_offset = NO_OFFSET
        self._size_bound = 0
        for entries in (self._recent, *self._shards):
            entries.clear()
            yield


def _find_key(data: bytes, at: int) -> tuple[int, int, int]:
    """(key length, key position, end) of the record at `at`, whatever the widths of its varints."""
    length, at = read_varint(data, at)
    if length < 0:
        raise MalformedRecordError("negative length of a record")
    end = at + length
    for _delta in ("timestamp", "offset"):
        at += 1
        while data[at] >= 0x80:
            at += 1
    return *read_varint(data, at + 1), end


class LiveOffsets:
    """Where the newest records of an `OffsetMap` lie, so that the others need not be read.

    A byte stands for one offset from `first` to `last`, or for several where those are very many.
    `only_newest` promises that `add` gets no offset that is superseded.
    """

    def __init__(
        self, first: int, last: int, max_bytes: int = 1 << 22, *, only_newest: bool = False
    ) -> None:
        self._first, self._last = first, last
        distance = max(last - first, 0)
        self._shift = (distance // max_bytes).bit_length()
        self._is_exact = only_newest and not self._shift
        self._marks = bytearray((distance >> self._shift) + 1)

    def add(self, offsets: Iterable[int]) -> None:
        """These offsets may be the newest of their keys."""
        first, last, marks, shift = self._first, self._last, self._marks, self._shift
        for offset in offsets:
            if first <= offset <= last:
                marks[(offset - first) >> shift] = 1

    def are_superseded(self, low: int, high: int) -> bool:
        """Whether it is certain that no offset from `low` to `high` is the newest of its key."""
        if not self._covers(low, high):
            return False
        start, stop = (low - self._first) >> self._shift, (high - self._first) >> self._shift
        return self._marks.find(1, start, stop + 1) < 0

    def is_exact(self, offsets: range) -> bool:
        """Whether each of the `candidates` among these offsets is the newest of its key."""
        return self._is_exact and self._covers(offsets[0], offsets[-1])

    def candidates(self, offsets: range) -> Iterable[int]:
        """For each offset 1 if it may be the newest of its key, 0 if it certainly is not."""
        low, high = offsets[0], offsets[-1]
        if self._shift or not self._covers(low, high):
            return [not self.are_superseded(low, high)] * len(offsets)
        return self._marks[low - self._first : high - self._first + 1]

    def _covers(self, low: int, high: int) -> bool:
        return self._first <= low and high <= self._last
