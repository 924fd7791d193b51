"""The `.txnindex` file, which lists the transactions that were aborted in a segment.

Each entry has 34 bytes: the int16 version 0, and four int64 values. These are the producer id, the
first offset, the offset of the abort marker, and the last stable offset at the time of the marker.
Entries are ordered by marker offset, and the file exists only if it has entries.

A consumer with `read_committed` isolation receives the producer id and first offset of each entry
that overlaps its fetch. It then drops that producer's records up to the marker (KIP-98).
"""

from struct import Struct
from typing import NamedTuple

from minikafka.server.log.segment_files import TRANSACTION_INDEX_SUFFIX, SegmentFiles

_ENTRY = Struct(">hqqqq")
_VERSION = 0
ENTRY_BYTES = _ENTRY.size


class AbortedTransaction(NamedTuple):
    """An aborted transaction in a partition. All offsets are absolute."""

    producer_id: int
    first_offset: int
    last_offset: int
    last_stable_offset: int


class TransactionIndex:
    """The transaction index of one segment. Its file is read on first use.

    `exists` is true if the file exists. `is_incomplete` is true if the file lacks entries because a
    write failed. `is_verified` is true once the entries from an earlier run have been checked
    against the batches (see `integrity.verified_aborted_transactions`).
    """

    __slots__ = ("_entries", "_files", "exists", "is_incomplete", "is_verified")

    def __init__(self, files: SegmentFiles, *, exists: bool) -> None:
        self._files = files
        self._entries: list[AbortedTransaction] | None = None
        self.exists = exists
        self.is_incomplete = False
        self.is_verified = False

    @property
    def path(self) -> str:
        return self._files.path(TRANSACTION_INDEX_SUFFIX)

    def entries(self) -> list[AbortedTransaction]:
        """Return the transactions that were aborted in this segment, ordered by the offset of their
        abort markers.

        The caller must not modify the list.
        """
        if self._entries is None:
            data = self._files.read(TRANSACTION_INDEX_SUFFIX) if self.exists else b""
            self._entries = decode_aborted(data)
        return self._entries

    def append(self, transaction: AbortedTransaction) -> None:
        """Add an aborted transaction to the segment's transaction index, after its abort marker has
        been written to the log.

        If the write raises `OSError`, the entry stays in memory, and the file is incomplete until
        `write_missing` succeeds.
        """
        self.entries().append(transaction)
        if self.is_incomplete:
            self.write_missing()
            return
        self.is_incomplete = True
        file = self._files.disk.open(self.path)
        try:
            file.append((encode_aborted(transaction),))
        finally:
            file.close()
        self.exists = True
        self.is_incomplete = False

    def write_missing(self) -> None:
        """Rewrite the transaction index file from memory if an earlier write to it failed."""
        if self.is_incomplete:
            self.replace(self.entries())

    def replace(self, entries: list[AbortedTransaction]) -> None:
        """Replace the contents of the transaction index with `entries`. If there are no entries,
        remove the index file.
        """
        if entries:
            self._files.disk.replace(self.path, b"".join(map(encode_aborted, entries)))
        elif self.exists:
            self._files.disk.unlink(self.path)
        self.exists = bool(entries)
        self._entries = entries
        self.is_incomplete = False

    def truncate(self, offset: int) -> None:
        """Remove from the transaction index the aborted transactions whose marker is at or after
        `offset`.
        """
        kept = [entry for entry in self.entries() if entry.last_offset < offset]
        if len(kept) != len(self.entries()):
            self.replace(kept)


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
