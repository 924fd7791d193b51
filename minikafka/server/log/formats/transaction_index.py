"""The `.txnindex` file, which lists the transactions that were aborted in a segment.

Each entry has 34 bytes: the int16 version 0, and four int64 values. These are the producer id, the
first offset, the offset of the abort marker, and the last stable offset at the time of the marker.
Entries are ordered by marker offset, and the file normally exists only if it has entries.

A consumer with `read_committed` isolation receives the producer id and first offset of each entry
that overlaps its fetch. It then drops that producer's records up to the marker (KIP-98).
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator
from contextlib import closing
from struct import Struct
from typing import NamedTuple

from minikafka.runtime.disk import DataFile
from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.log.formats.segment_files import TRANSACTION_INDEX_SUFFIX, SegmentFiles

_ENTRY = Struct(">hqqqq")
_VERSION = 0
ENTRY_BYTES = _ENTRY.size
_STEP_BYTES = 4096 * ENTRY_BYTES
_NO_LIMIT = 2**63


class AbortedTransaction(NamedTuple):
    """An aborted transaction in a partition. All offsets are absolute."""

    producer_id: int
    first_offset: int
    last_offset: int
    last_stable_offset: int


class AbortedEntries:
    """The entries of a transaction index. They stay encoded, which takes a sixth of the memory.

    `is_ordered` is false if an entry has an unknown version or is out of order.
    """

    __slots__ = ("data", "is_ordered")

    def __init__(self) -> None:
        self.data = bytearray()
        self.is_ordered = True

    def __len__(self) -> int:
        return len(self.data) // ENTRY_BYTES

    def __getitem__(self, at: int) -> AbortedTransaction:
        return AbortedTransaction._make(_ENTRY.unpack_from(self.data, at * ENTRY_BYTES)[1:])

    def append(self, transaction: AbortedTransaction) -> None:
        self.data += encode_aborted(transaction)

    def insert(self, transaction: AbortedTransaction) -> None:
        """Add an entry at its place in the order of the markers."""
        at = bisect_left(range(len(self)), transaction.last_offset, key=self._marker_offset)
        self.data[at * ENTRY_BYTES : at * ENTRY_BYTES] = encode_aborted(transaction)

    def add_stored(self, data: bytes) -> None:
        """Add the whole entries in a part of an index file, and check their order."""
        data = data[: len(data) - len(data) % ENTRY_BYTES]
        previous = self._marker_offset(len(self) - 1) if self.data else -1
        for version, _, _, marker_offset, _ in _ENTRY.iter_unpack(data):
            if version != _VERSION or marker_offset <= previous:
                self.is_ordered = False
            previous = marker_offset
        self.data += data

    def ends_before(self, offset: int) -> bool:
        return not self.data or self._marker_offset(len(self) - 1) < offset

    def between(self, start: int, end: int = _NO_LIMIT) -> Iterator[AbortedTransaction]:
        """Yield the transactions whose markers have offsets in [start, end)."""
        count = len(self)
        if not self.ends_before(start):
            for at in range(bisect_left(range(count), start, key=self._marker_offset), count):
                if (entry := self[at]).last_offset >= end:
                    return
                yield entry

    def _marker_offset(self, at: int) -> int:
        offset: int = _ENTRY.unpack_from(self.data, at * ENTRY_BYTES)[3]
        return offset


class TransactionIndex:
    """The transaction index of one segment. Only readers load its file into memory.

    `exists` is true if the file exists. `is_verified` is true once all entries from an earlier run
    have been checked against the batches (see `aborted_transactions`).
    """

    __slots__ = ("_files", "_loaded", "_size_limit", "_unwritten", "exists", "is_verified")

    def __init__(self, files: SegmentFiles, *, exists: bool) -> None:
        self._files = files
        self._loaded: AbortedEntries | None = None
        self._unwritten = b""
        # Between `hide_from` and `truncate`, only this many bytes of the file are valid.
        self._size_limit = _NO_LIMIT
        self.exists = exists
        self.is_verified = False

    @property
    def path(self) -> str:
        return self._files.path(TRANSACTION_INDEX_SUFFIX)

    @property
    def is_incomplete(self) -> bool:
        """Whether the file lacks entries because a write failed."""
        return bool(self._unwritten)

    def open_or_create(self) -> DataFile:
        """Open the file of an index that may have lost entries, and create it if it is missing.

        Readers verify and rebuild only an index whose file exists, even if that file is empty.
        """
        file = self._files.disk.open(self.path)
        self.exists = True
        return file

    def has_none_from(self, offset: int) -> bool:
        """Return whether it is known without I/O that no abort marker is at or after `offset`."""
        if self._loaded is None:
            return not (self.exists or self._unwritten)
        return self._loaded.ends_before(offset)

    def load(self) -> Steps[AbortedEntries]:
        """Return the transactions that were aborted in this segment, reading the file if needed."""
        if self._loaded is not None:
            return self._loaded
        entries = AbortedEntries()
        while self.exists:
            yield self._files.prefetch(TRANSACTION_INDEX_SUFFIX, len(entries.data), _STEP_BYTES)
            if self._loaded is not None:
                return self._loaded
            with closing(self._files.disk.open(self.path, create=False)) as file:
                data = file.pread(_STEP_BYTES, len(entries.data))
            data = data[: self._size_limit - len(entries.data)]
            entries.add_stored(data)
            if len(data) < _STEP_BYTES:
                break
        entries.add_stored(self._unwritten)
        self._loaded = entries
        return entries

    def entries(self) -> list[AbortedTransaction]:
        """Decode all entries at once. This call blocks, so it is meant for offline tools."""
        return decode_aborted(bytes(run_to_completion(self.load()).data))

    def forget(self) -> None:
        """Free the memory of the loaded entries."""
        self._loaded = None

    def append(self, transaction: AbortedTransaction) -> None:
        """Add an aborted transaction to the segment's transaction index, after its abort marker has
        been written to the log.

        If the write raises `OSError`, the entry stays in memory, and the file is incomplete until
        `write_missing` succeeds.
        """
        if self._loaded is not None:
            self._loaded.append(transaction)
        self._unwritten += encode_aborted(transaction)
        self.write_missing()

    def write_missing(self) -> None:
        """Append the entries that the transaction index file still lacks."""
        if self._unwritten:
            with closing(self._files.disk.open(self.path)) as file:
                file.truncate(file.size - file.size % ENTRY_BYTES if self.exists else 0)
                file.append((self._unwritten,))
            self.exists, self._unwritten = True, b""

    def replace(self, transactions: Iterable[AbortedTransaction]) -> None:
        """Replace the contents of the transaction index. An empty index has no file."""
        entries = AbortedEntries()
        entries.data += b"".join(map(encode_aborted, transactions))
        self.store(entries)
        self.forget()

    def store(self, entries: AbortedEntries) -> None:
        """Like `replace`, for entries that are already encoded."""
        if entries:
            self._files.disk.replace(self.path, bytes(entries.data))
        elif self.exists:
            self._files.disk.unlink(self.path)
        self.exists, self._loaded, self._unwritten = bool(entries), entries, b""
        self._size_limit = _NO_LIMIT

    def hide_from(self, offset: int) -> None:
        """Hide the aborted transactions whose marker is at or after `offset` from readers.

        This only reads the file, and changes nothing if that fails. Call `truncate` next.
        """
        if self.exists:
            with closing(self._files.disk.open(self.path, create=False)) as file:
                self._size_limit = _count_below(file, offset) * ENTRY_BYTES
        self._forget_from(offset)

    def _forget_from(self, offset: int) -> None:
        self.forget()
        kept = [each for each in decode_aborted(self._unwritten) if each.last_offset < offset]
        self._unwritten = b"".join(map(encode_aborted, kept))

    def truncate(self, offset: int, *, has_old_batches: bool) -> None:
        """Remove the aborted transactions whose marker is at or after `offset` from the file.

        If batches from an earlier run remain, even an empty file stays until it has been verified.
        """
        self._forget_from(offset)
        if self.exists:
            with closing(self._files.disk.open(self.path, create=False)) as file:
                file.truncate(_count_below(file, offset) * ENTRY_BYTES)
            if not file.size and (self.is_verified or not has_old_batches):
                self._files.disk.unlink(self.path)
                self.exists = False
        self._size_limit = _NO_LIMIT


def _count_below(file: DataFile, offset: int) -> int:
    """Return the number of entries in an index file whose marker is below `offset`."""

    def is_beyond(at: int) -> bool:
        _, _, first, last, _ = _ENTRY.unpack(file.pread(ENTRY_BYTES, at * ENTRY_BYTES))
        return not first < last < offset  # A power failure can leave zeros at the end of the file.

    return bisect_left(range(file.size // ENTRY_BYTES), True, key=is_beyond)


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
