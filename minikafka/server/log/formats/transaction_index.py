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

The `.txncrc` file is written with the other indexes, and after a rebuild. Appends and truncations
update the checksum only in memory. An outdated file is harmless, because it causes a rebuild.
"""

from bisect import bisect_left
from collections.abc import Iterator
from contextlib import closing, suppress
from enum import Enum, auto
from struct import Struct
from typing import NamedTuple

from minikafka.records.crc import crc32c
from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.log.formats.segment_files import (
    CHECKSUM_SUFFIX,
    TRANSACTION_INDEX_SUFFIX,
    SegmentFiles,
)

_ENTRY = Struct(">hqqqq")
_CHECKSUM = Struct(">Iq")
TRANSACTION_FILES = (CHECKSUM_SUFFIX, TRANSACTION_INDEX_SUFFIX)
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
    """The entries of a transaction index. They stay encoded, in a sixth of the memory."""

    __slots__ = ("data",)

    def __init__(self) -> None:
        self.data = bytearray()

    def __len__(self) -> int:
        return len(self.data) // ENTRY_BYTES

    def __getitem__(self, at: int) -> AbortedTransaction:
        return AbortedTransaction._make(_ENTRY.unpack_from(self.data, at * ENTRY_BYTES)[1:])

    def append(self, transaction: AbortedTransaction) -> None:
        self.data += encode_aborted(transaction)

    def insert(self, transaction: AbortedTransaction) -> None:
        """Add an entry at its place in the order of the markers."""
        at = self.count_below(transaction.last_offset)
        self.data[at * ENTRY_BYTES : at * ENTRY_BYTES] = encode_aborted(transaction)

    def truncate(self, offset: int) -> None:
        del self.data[self.count_below(offset) * ENTRY_BYTES :]

    def count_below(self, offset: int) -> int:
        """Return the number of entries whose marker is below `offset`."""
        return bisect_left(range(len(self)), offset, key=self._marker_offset)

    def from_offset(self, offset: int) -> Iterator[AbortedTransaction]:
        """Yield the transactions whose marker is at or after `offset`."""
        return map(self.__getitem__, range(self.count_below(offset), len(self)))

    def _marker_offset(self, at: int) -> int:
        offset: int = _ENTRY.unpack_from(self.data, at * ENTRY_BYTES)[3]
        return offset or _NO_LIMIT  # A power failure can leave zeros at the end of the file.


class Trust(Enum):
    """What is known about the entries of a transaction index."""

    CHECKSUMMED = auto()
    """The checksum of the right entries is known, and each load compares the file with it."""
    UNKNOWN = auto()
    """No checksum describes the `.log` file, for example because Kafka has written to it."""
    WRONG = auto()
    """A load has found that the file does not match its checksum."""
    SALVAGED = auto()
    """A rebuild has stopped at a damaged batch. The result is used until the next restart."""


class TransactionIndex:
    """The transaction index of one segment. Appends update its checksum without loading it.

    The entries are the first `_valid_bytes` of the file, if it `exists`, followed by `_unwritten`.
    All abort markers of the segment are below `_end_offset`, however wrong the file may be.

    If the active segment's index is not trusted at startup, `_recent` has the entries from the
    offset `_recent_from` on, so that consumers of new records do not wait for a rebuild.
    """

    __slots__ = (
        "_crc",
        "_end_offset",
        "_files",
        "_loaded",
        "_recent",
        "_recent_from",
        "_unwritten",
        "_valid_bytes",
        "exists",
        "trust",
    )

    def __init__(self, files: SegmentFiles, *, exists: bool) -> None:
        self._files = files
        self._loaded: AbortedEntries | None = None
        self._recent: AbortedEntries | None = None
        self._recent_from = 0
        self._valid_bytes, self._unwritten, self._crc = _NO_LIMIT, b"", 0
        self._end_offset = _NO_LIMIT if exists else 0
        self.exists = exists
        self.trust = Trust.UNKNOWN if exists else Trust.CHECKSUMMED

    @property
    def path(self) -> str:
        return self._files.path(TRANSACTION_INDEX_SUFFIX)

    @property
    def needs_rebuild(self) -> bool:
        """Whether the entries that `load` has just returned must not be used."""
        return self.trust in (Trust.UNKNOWN, Trust.WRONG)

    def has_none_from(self, offset: int) -> bool:
        """Return whether it is known without I/O that no abort marker is at or after `offset`."""
        return offset >= self._end_offset

    def note_log_end(self, offset: int) -> None:
        """Record where the log ended when it was opened."""
        self._end_offset = min(self._end_offset, offset)
        if self.needs_rebuild:
            self._recent, self._recent_from = AbortedEntries(), offset

    def recent_entries(self, offset: int) -> AbortedEntries | None:
        """Return entries that are complete from `offset` on, or None if `load` is needed."""
        return self._recent if offset >= self._recent_from else None

    def read_checksum(self, log_bytes: int) -> None:
        """Adopt the stored checksum if it was written when the `.log` file had `log_bytes`."""
        with suppress(FileNotFoundError):
            data = self._files.read(CHECKSUM_SUFFIX)
            self._crc, size = _CHECKSUM.unpack(data) if len(data) == _CHECKSUM.size else (0, -1)
            self.trust = Trust.CHECKSUMMED if size == log_bytes else Trust.UNKNOWN
            self._end_offset = _NO_LIMIT

    def distrust(self) -> None:
        """Ensure that the file exists. Without a checksum, this or a later run then rebuilds it."""
        self._files.disk.open(self.path).close()
        self.exists, self.trust, self._end_offset = True, Trust.UNKNOWN, _NO_LIMIT

    def copy_checksum(self, source: "TransactionIndex") -> None:
        self._crc, self.trust = source._crc, source.trust

    def load(self) -> Steps[AbortedEntries]:
        """Return the entries, reading the file if needed. Check `needs_rebuild` afterwards."""
        entries, crc = AbortedEntries(), 0
        while self._loaded is None:
            position = len(entries.data)
            if self.exists:
                yield self._files.prefetch(TRANSACTION_INDEX_SUFFIX, position, _STEP_BYTES)
            data = self._read(position)
            entries.data += data
            crc = crc32c(data, crc)
            if len(data) < _STEP_BYTES and self._loaded is None:
                entries.data += self._unwritten
                crc = crc32c(self._unwritten, crc)
                if crc != self._crc and not self.needs_rebuild:
                    self.trust = Trust.WRONG
                self._use(entries, crc)
        return self._loaded

    def _read(self, position: int) -> bytes:
        if not self.exists or position >= self._valid_bytes:
            return b""
        try:
            with closing(self._files.disk.open(self.path, create=False)) as file:
                data = file.pread(min(_STEP_BYTES, self._valid_bytes - position), position)
        except FileNotFoundError:  # The checksum reveals the loss.
            self.exists, data = False, b""
        return data[: len(data) - len(data) % ENTRY_BYTES]

    def _use(self, entries: AbortedEntries, crc: int) -> None:
        self._loaded, self._crc = entries, crc
        if self.trust is Trust.CHECKSUMMED:
            self._end_offset = entries[-1].last_offset + 1 if entries else 0

    def entries(self) -> list[AbortedTransaction]:
        """Decode all entries at once. This call blocks, so it is meant for offline tools."""
        return decode_aborted(bytes(run_to_completion(self.load()).data))

    def forget(self) -> None:
        """Free the memory of the loaded entries."""
        self._loaded = None

    def append(self, transaction: AbortedTransaction) -> None:
        """Add an entry after its abort marker has been written to the log.

        If the write raises `OSError`, the entry stays in memory until `write_missing` succeeds.
        """
        data = encode_aborted(transaction)
        for entries in (self._loaded, self._recent):
            if entries is not None:
                entries.data += data
        self._unwritten += data
        self._crc, self._end_offset = crc32c(data, self._crc), transaction.last_offset + 1
        self.write_missing()

    def replace(self, entries: AbortedEntries, trust: Trust = Trust.CHECKSUMMED) -> bool:
        """Replace the entries in memory, and return whether they differ. Call `write` next."""
        crc = crc32c(entries.data)
        is_changed = crc != self._crc
        if is_changed or not (entries and self.exists):
            self._valid_bytes, self._unwritten = 0, bytes(entries.data)
        self.trust, self._recent = trust, None
        self._use(entries, crc)
        return is_changed

    def hide_from(self, offset: int) -> None:
        """Remove the entries whose marker is at or after `offset` in memory.

        This only reads the file, and changes nothing if that fails. Call `truncate_file` next.
        """
        if not self.has_none_from(offset):
            entries = run_to_completion(self.load())
            written_bytes = len(entries.data) - len(self._unwritten)
            entries.truncate(offset)
            self._valid_bytes = min(written_bytes, len(entries.data))
            self._unwritten = bytes(entries.data[written_bytes:])
            self._use(entries, crc32c(entries.data))
        if self._recent is not None:
            self._recent.truncate(offset)
            self._recent_from = min(self._recent_from, offset)

    def truncate_file(self) -> None:
        """Remove the entries that are no longer valid from the file. This needs no free space."""
        if not self._valid_bytes and self.has_none_from(0):
            self._files.remove(TRANSACTION_FILES)
            self.exists = False
        elif self.exists and self._valid_bytes != _NO_LIMIT:
            with closing(self._files.disk.open(self.path, create=False)) as file:
                file.truncate(self._valid_bytes)
        self._valid_bytes = _NO_LIMIT

    def write_missing(self) -> None:
        """Bring the `.txnindex` file up to date."""
        if self._unwritten and not self._valid_bytes:
            self._files.disk.replace(self.path, self._unwritten)
            self.exists, self._valid_bytes, self._unwritten = True, _NO_LIMIT, b""
        self.truncate_file()
        if self._unwritten:
            with closing(self._files.disk.open(self.path)) as file:
                file.truncate(file.size - file.size % ENTRY_BYTES if self.exists else 0)
                file.append((self._unwritten,))
            self.exists, self._unwritten = True, b""

    def write(self, log_bytes: int) -> list[str]:
        """Bring both files up to date, and return the paths that need a flush.

        An index that is not trusted gets a checksum file too, so that its loss is noticed.
        """
        self.write_missing()
        if self.has_none_from(0):
            return []
        data = _CHECKSUM.pack(self._crc, log_bytes if self.trust is Trust.CHECKSUMMED else -1)
        self._files.disk.replace(self._files.path(CHECKSUM_SUFFIX), data)
        return list(map(self._files.path, TRANSACTION_FILES))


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
