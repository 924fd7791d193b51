"""The `.txnindex` file, which lists the transactions that were aborted in a segment.

Each entry has 34 bytes: the int16 version 0, and four int64 values. These are the producer id, the
first offset, the offset of the abort marker, and the last stable offset at the time of the marker.
Entries are ordered by marker offset, and the file normally exists only if it has entries.

A consumer with `read_committed` isolation receives the producer id and first offset of each entry
that overlaps its fetch. It then drops that producer's records up to the marker (KIP-98).

The format has no checksum, so minikafka keeps one in a `.txncrc` file, which Kafka ignores. It has
the uint32 CRC-32C of the entries, and the int64 size of the `.log` file that they describe. A
segment that has neither file has no aborted transactions
(docs/design/log.md#verifying-stored-data).
"""

from bisect import bisect_left
from collections.abc import Iterator
from struct import Struct
from typing import NamedTuple

from minikafka.server.log.formats.segment_files import CHECKSUM_SUFFIX, TRANSACTION_INDEX_SUFFIX

_ENTRY = Struct(">hqqqq")
CHECKSUM = Struct(">Iq")
TRANSACTION_FILES = (CHECKSUM_SUFFIX, TRANSACTION_INDEX_SUFFIX)
_VERSION = 0
ENTRY_BYTES = _ENTRY.size
_LAST_OFFSET = 2**63 - 1


class AbortedTransaction(NamedTuple):
    """An aborted transaction in a partition. All offsets are absolute."""

    producer_id: int
    first_offset: int
    last_offset: int
    last_stable_offset: int


class AbortedEntries:
    """The entries of a transaction index. They stay encoded, in a sixth of the memory."""

    __slots__ = ("data",)

    def __init__(self, data: bytes | bytearray = b"") -> None:
        self.data = bytearray(data)

    def __len__(self) -> int:
        return len(self.data) // ENTRY_BYTES

    def __getitem__(self, at: int) -> AbortedTransaction:
        return AbortedTransaction._make(_ENTRY.unpack_from(self.data, at * ENTRY_BYTES)[1:])

    def append(self, transaction: AbortedTransaction) -> None:
        self.data += encode_aborted(transaction)

    def extend(self, data: bytes | bytearray) -> None:
        self.data += data

    def insert(self, transaction: AbortedTransaction) -> None:
        """Add an entry at its place in the order of the markers."""
        at = self.count_below(transaction.last_offset)
        self.data[at * ENTRY_BYTES : at * ENTRY_BYTES] = encode_aborted(transaction)

    def truncate(self, offset: int) -> None:
        del self.data[self.count_below(offset) * ENTRY_BYTES :]

    def count_below(self, offset: int) -> int:
        """Return the number of entries whose marker is below `offset`."""
        return bisect_left(range(len(self)), offset, key=self.marker_offset)

    def from_offset(self, offset: int) -> Iterator[AbortedTransaction]:
        """Yield the transactions whose marker is at or after `offset`."""
        return map(self.__getitem__, range(self.count_below(offset), len(self)))

    def marker_offset(self, at: int) -> int:
        offset: int = _ENTRY.unpack_from(self.data, at * ENTRY_BYTES)[3]
        return offset or _LAST_OFFSET  # A power failure can leave zeros at the end of the file.


def encode_aborted(transaction: AbortedTransaction) -> bytes:
    """Encode one entry of a transaction index file."""
    return _ENTRY.pack(_VERSION, *transaction)


def decode_aborted(data: bytes) -> list[AbortedTransaction]:
    """Decode a transaction index file, skipping unknown versions and a partial last entry."""
    whole = data[: len(data) - len(data) % _ENTRY.size]
    return [
        AbortedTransaction(*fields)
        for version, *fields in _ENTRY.iter_unpack(whole)
        if version == _VERSION
    ]
