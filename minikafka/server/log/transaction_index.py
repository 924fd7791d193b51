"""`.txnindex`: the aborted transactions whose abort marker lies in a segment.

34 bytes an entry: int16 version 0, int64 producer id, first offset, last offset (of the marker) and
last stable offset at the time of the marker. Ascending by last offset; the file exists only when
there is an entry. Read-committed consumers get (producer id, first offset) of those that overlap
what they fetch, and drop that producer's records up to the marker (KIP-98).
"""

from struct import Struct
from typing import NamedTuple

from minikafka.server.log.segment_files import TRANSACTION_INDEX_SUFFIX, SegmentFiles

_ENTRY = Struct(">hqqqq")
_VERSION = 0


class AbortedTransaction(NamedTuple):
    """One aborted transaction of a partition; all offsets absolute."""

    producer_id: int
    first_offset: int
    last_offset: int
    last_stable_offset: int


class TransactionIndex:
    """The entries of one segment and their file, which is read when somebody asks.

    `exists` says whether there is a file, `is_incomplete` whether it lacks entries because a write
    has failed. `is_verified`: the entries of an earlier process agree with the batches
    (`integrity.verified_aborted_transactions`).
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
        """The file."""
        return self._files.path(TRANSACTION_INDEX_SUFFIX)

    def entries(self) -> list[AbortedTransaction]:
        """All entries, ascending by the offset of the abort marker; not to be changed."""
        if self._entries is None:
            data = self._files.read(TRANSACTION_INDEX_SUFFIX) if self.exists else b""
            self._entries = decode_aborted(data)
        return self._entries

    def append(self, transaction: AbortedTransaction) -> None:
        """Write an entry at once, after the marker that it is about.

        OSError leaves it in memory and the file incomplete until `write_missing`.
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
        """Write the file anew if it lacks entries."""
        if self.is_incomplete:
            self.replace(self.entries())

    def replace(self, entries: list[AbortedTransaction]) -> None:
        """Write the file anew with these; without entries there is no file."""
        if entries:
            self._files.disk.replace(self.path, b"".join(map(encode_aborted, entries)))
        elif self.exists:
            self._files.disk.unlink(self.path)
        self.exists = bool(entries)
        self._entries = entries
        self.is_incomplete = False

    def truncate(self, offset: int) -> None:
        """Drop the transactions whose marker lies at `offset` or behind."""
        kept = [entry for entry in self.entries() if entry.last_offset < offset]
        if len(kept) != len(self.entries()):
            self.replace(kept)


def encode_aborted(transaction: AbortedTransaction) -> bytes:
    """One entry as it is appended to the file."""
    return _ENTRY.pack(_VERSION, *transaction)


def decode_aborted(data: bytes) -> list[AbortedTransaction]:
    """The entries of a file; what is none (a partial last one, another version) is left out."""
    whole = data[: len(data) - len(data) % _ENTRY.size]
    return [
        AbortedTransaction(*fields)
        for version, *fields in _ENTRY.iter_unpack(whole)
        if version == _VERSION
    ]
