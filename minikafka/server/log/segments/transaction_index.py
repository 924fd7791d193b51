"""Searches and extends a segment's transaction index, of which only small parts are in memory.

A wrong entry would expose aborted records, so no entry is used without a checksum. The first search
reads the whole file, compares it with the `.txncrc` file, and keeps an `_Outline`. Later searches
read single blocks, and compare those with the outline. Outlines and blocks count against the node's
limit, which may drop them at any time (docs/design/log.md#index-memory).

The `.txncrc` file is written with the other indexes, and after a rebuild. Appends and truncations
update the checksum only in memory. An outdated file is harmless, because it causes a rebuild.
"""

from array import array
from bisect import bisect_left
from collections.abc import Callable
from contextlib import closing, suppress
from enum import Enum, auto
from typing import NamedTuple

from minikafka.records.crc import crc32c
from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.log.formats.segment_files import (
    CHECKSUM_SUFFIX,
    TRANSACTION_INDEX_SUFFIX,
    SegmentFiles,
)
from minikafka.server.log.formats.transaction_index import (
    CHECKSUM,
    ENTRY_BYTES,
    TRANSACTION_FILES,
    AbortedEntries,
    AbortedTransaction,
    decode_aborted,
    encode_aborted,
)
from minikafka.server.log.index_memory import IndexMemory

_STEP_BYTES = 4096 * ENTRY_BYTES
_RECENT_ENTRIES_MAX = 32
_NO_LIMIT = 2**63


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


class Overlap(NamedTuple):
    """The aborted transactions that overlap a range of offsets, as far as one segment lists them.

    `is_complete` is true if no later segment can list another one.
    """

    transactions: list[AbortedTransaction]
    is_complete: bool


class _Outline:
    """A thinned copy of an index that is divided into blocks of `block_bytes`.

    For each full block, `last_offsets` has the offset of its last marker. `crcs[n]` is the checksum
    of the first n blocks. The entries after the last full block are in `tail`.
    """

    __slots__ = ("block_bytes", "crcs", "last_offsets", "tail")

    def __init__(self, block_entries: int) -> None:
        self.block_bytes = block_entries * ENTRY_BYTES
        self.last_offsets, self.crcs = array("q"), array("I", [0])
        self.tail = AbortedEntries()

    @property
    def memory_bytes(self) -> int:
        return 12 * len(self.crcs) + len(self.tail.data)

    def extend(self, data: bytes) -> None:
        self.tail.extend(data)
        while len(self.tail.data) >= self.block_bytes:
            block = AbortedEntries(self.tail.data[: self.block_bytes])
            del self.tail.data[: self.block_bytes]
            self.last_offsets.append(block.marker_offset(len(block) - 1))
            self.crcs.append(crc32c(block.data, self.crcs[-1]))

    def block_reaching(self, offset: int) -> int:
        """Return the number of the block with the first marker from `offset` on, or the tail's."""
        return bisect_left(self.last_offsets, offset)


class _Block:
    """A full block. It belongs to any outline that has the checksum `crc` at the block's end."""

    __slots__ = ("crc", "entries", "number")

    def __init__(self, number: int, crc: int, entries: AbortedEntries) -> None:
        self.number, self.crc, self.entries = number, crc, entries


class TransactionIndex:
    """The transaction index of one segment. Appends update its checksum without loading it.

    The entries are the first `_valid_bytes` of the file, if it `exists`, followed by `_unwritten`.
    All abort markers of the segment are below `_end_offset`, however wrong the file may be.

    If the active segment's index is not trusted at startup, `_recent` has the newest entries, from
    the offset `_recent_from` on, so that consumers of new records do not wait for a rebuild.
    """

    __slots__ = (
        "_blocks",
        "_crc",
        "_end_offset",
        "_files",
        "_outlines",
        "_recent",
        "_recent_from",
        "_unwritten",
        "_valid_bytes",
        "_version",
        "exists",
        "memory",
        "trust",
    )

    def __init__(self, files: SegmentFiles, memory: IndexMemory, *, exists: bool) -> None:
        self._files = files
        self.memory = memory
        # `memory` adds to these lists and removes from them. There is at most one outline.
        self._outlines: list[_Outline] = []
        self._blocks: list[_Block] = []
        self._version = 0  # This changes whenever entries are removed or replaced.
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
        """Whether the entries must not be used. Reading them can change this."""
        return self.trust in (Trust.UNKNOWN, Trust.WRONG)

    def has_none_from(self, offset: int) -> bool:
        """Return whether it is known without I/O that no abort marker is at or after `offset`."""
        return offset >= self._end_offset

    def note_log_end(self, offset: int) -> None:
        """Record where the log ended when it was opened."""
        self._end_offset = min(self._end_offset, offset)
        if self.needs_rebuild:
            self._recent, self._recent_from = AbortedEntries(), offset

    def read_checksum(self, log_bytes: int) -> None:
        """Adopt the stored checksum if it was written when the `.log` file had `log_bytes`."""
        with suppress(FileNotFoundError):
            data = self._files.read(CHECKSUM_SUFFIX)
            self._crc, size = CHECKSUM.unpack(data) if len(data) == CHECKSUM.size else (0, -1)
            self.trust = Trust.CHECKSUMMED if size == log_bytes else Trust.UNKNOWN
            self._end_offset = _NO_LIMIT

    def distrust(self) -> None:
        """Ensure that the file exists. Without a checksum, this or a later run then rebuilds it."""
        self._files.disk.open(self.path).close()
        self.exists, self.trust, self._end_offset = True, Trust.UNKNOWN, _NO_LIMIT

    def copy_checksum(self, source: TransactionIndex) -> None:
        self._crc, self.trust = source._crc, source.trust

    # -- reading ----------------------------------------------------------------------------------

    def search(self, start: int, end: int) -> Steps[Overlap | None]:
        """Return the transactions that overlap the offsets [start, end), or None if the index
        needs a rebuild first. The index may grow during the pauses, but must not be truncated.
        """
        if self._recent is not None and start >= self._recent_from:
            return _overlap(self._recent, start, end)
        while not self.needs_rebuild:
            if found := (yield from self._search(start, end)):
                return found
        return None

    def _search(self, start: int, end: int) -> Steps[Overlap | None]:
        """Return None if the file turns out to differ from its checksum or its outline."""
        outline = yield from self._load_outline()
        if self.needs_rebuild:
            return None
        found: list[AbortedTransaction] = []
        number = outline.block_reaching(start)
        while (block := (yield from self._block(outline, number))) is not None:
            transactions, is_complete = _overlap(block, start, end)
            found += transactions
            if is_complete or block is outline.tail:
                return Overlap(found, is_complete)
            number += 1
            yield
        return None

    def _load_outline(self) -> Steps[_Outline]:
        """Return the outline, reading the whole file if needed."""
        if self._outlines:
            outline = self._outlines[0]
        else:
            outline = yield from self._read_all(lambda: _Outline(self.memory.block_entries))
        self._keep_outline(outline)  # It is expensive to replace, so each use renews it.
        return outline

    def _keep_outline(self, outline: _Outline) -> None:
        self.memory.drop_all(self._outlines)
        # If blocks displaced it, a replay of many partitions would read a whole file per fetch.
        is_costly = len(outline.last_offsets) * outline.block_bytes >= _STEP_BYTES
        self.memory.keep(outline, outline.memory_bytes, self._outlines, is_costly=is_costly)

    def _block(self, outline: _Outline, number: int) -> Steps[AbortedEntries | None]:
        """Return a block or the tail. If the file no longer matches `outline`, return None, and
        leave it to the next `_load_outline` to decide which of them is wrong.
        """
        if number == len(outline.last_offsets):
            return outline.tail
        crc, size = outline.crcs[number + 1], outline.block_bytes
        for block in self._blocks:
            if (block.number, block.crc) == (number, crc):
                return block.entries
        entries = AbortedEntries((yield from self._read(number * size, size)))
        if len(entries.data) != size or crc32c(entries.data, outline.crcs[number]) != crc:
            self.forget()
            return None
        self.memory.keep(_Block(number, crc, entries), size, self._blocks)
        return entries

    def load(self) -> Steps[AbortedEntries]:
        """Return a copy of all entries, for a repair. Check `needs_rebuild` afterwards."""
        return self._read_all(AbortedEntries)

    def _read_all[CopyT: (AbortedEntries, _Outline)](
        self, new_copy: Callable[[], CopyT]
    ) -> Steps[CopyT]:
        """Add all entries to a new copy, and compare them with the checksum."""
        version, data = -1, b""
        while version != self._version or len(data) == _STEP_BYTES:
            if version != self._version:
                version, copy, position, crc, last = self._version, new_copy(), 0, 0, b""
            data = yield from self._read(position, _STEP_BYTES)
            copy.extend(data)
            position, crc, last = position + len(data), crc32c(data, crc), data or last
        if crc != self._crc and not self.needs_rebuild:
            self.trust = Trust.WRONG
        self._describe(crc, AbortedEntries(last[-ENTRY_BYTES:]))
        return copy

    def _read(self, position: int, size: int) -> Steps[bytes]:
        """Return a byte range of the entries. It is shorter than `size` only at their end."""
        if self.exists:
            yield self._files.prefetch(TRANSACTION_INDEX_SUFFIX, position, size)
        data, written_bytes = b"", 0
        try:
            if self.exists and self._valid_bytes:
                with closing(self._files.disk.open(self.path, create=False)) as file:
                    written_bytes = min(self._valid_bytes, file.size - file.size % ENTRY_BYTES)
                    if position < written_bytes:
                        data = file.pread(min(size, written_bytes - position), position)
        except FileNotFoundError:  # The checksum reveals the loss.
            self.exists = False
        start = max(0, position - written_bytes)
        return data + self._unwritten[start : start + size - len(data)]

    def _describe(self, crc: int, last: AbortedEntries) -> None:
        """Record the checksum of all entries, which end with `last` or are none."""
        self._crc = crc
        if self.trust is Trust.CHECKSUMMED:
            self._end_offset = last[len(last) - 1].last_offset + 1 if last else 0

    def entries(self) -> list[AbortedTransaction]:
        """Decode all entries at once. This call blocks, so it is meant for offline tools."""
        return decode_aborted(bytes(run_to_completion(self.load()).data))

    def forget(self) -> None:
        """Free the memory of the outline and the blocks."""
        self.memory.drop_all(self._outlines)
        self.memory.drop_all(self._blocks)

    # -- changing ---------------------------------------------------------------------------------

    def append(self, transaction: AbortedTransaction) -> None:
        """Add an entry and write it. After an `OSError`, it stays in memory, as with `add`."""
        self.add(transaction)
        self.write_missing()

    def add(self, transaction: AbortedTransaction) -> None:
        """Add an entry after its abort marker has been written to the log.

        This does no I/O. The entry stays in memory until `write_missing` succeeds.
        """
        data = encode_aborted(transaction)
        if self._outlines:
            self._outlines[0].extend(data)
            self._keep_outline(self._outlines[0])
        if (recent := self._recent) is not None:
            recent.extend(data)
            if len(recent) > _RECENT_ENTRIES_MAX:
                self._recent_from = recent.marker_offset(0) + 1
                del recent.data[:ENTRY_BYTES]
        self._unwritten += data
        self._crc, self._end_offset = crc32c(data, self._crc), transaction.last_offset + 1

    def replace(self, entries: AbortedEntries, trust: Trust = Trust.CHECKSUMMED) -> bool:
        """Replace the entries in memory, and return whether they differ. Call `write` next."""
        crc = crc32c(entries.data)
        is_changed = crc != self._crc
        if is_changed or not (entries and self.exists):
            self._valid_bytes, self._unwritten = 0, bytes(entries.data)
        self.trust, self._recent = trust, None
        self._describe_change(crc, entries)
        return is_changed

    def _describe_change(self, crc: int, last: AbortedEntries) -> None:
        self._version += 1
        self.forget()
        self._describe(crc, last)

    def hide_from(self, offset: int) -> None:
        """Remove the entries whose marker is at or after `offset` in memory.

        This only reads the file, and changes nothing if that fails. Call `truncate_file` next.
        """
        if not self.has_none_from(offset):
            outline, number, block = run_to_completion(self.find_last_below(offset))
            index_bytes = len(outline.last_offsets) * outline.block_bytes + len(outline.tail.data)
            written_bytes = index_bytes - len(self._unwritten)
            kept = AbortedEntries(block.data[: block.count_below(offset) * ENTRY_BYTES])
            kept_bytes = number * outline.block_bytes + len(kept.data)
            self._valid_bytes = min(written_bytes, kept_bytes)
            self._unwritten = self._unwritten[: kept_bytes - self._valid_bytes]
            self._describe_change(crc32c(kept.data, outline.crcs[number]), kept)
        if self._recent is not None:
            self._recent.truncate(offset)
            self._recent_from = min(self._recent_from, offset)

    def find_last_below(self, offset: int) -> Steps[tuple[_Outline, int, AbortedEntries]]:
        """Return the outline, and the number and the entries of the last block that has a marker
        below `offset`, or else of the first block. A truncation calls this in advance, so that
        `hide_from` does not wait for the disk.
        """
        while True:
            outline = yield from self._load_outline()
            number = outline.block_reaching(offset)
            block = yield from self._block(outline, number)
            if number and block is not None and not block.count_below(offset):
                number -= 1
                block = yield from self._block(outline, number)
            if block is not None:
                return outline, number, block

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
        data = CHECKSUM.pack(self._crc, log_bytes if self.trust is Trust.CHECKSUMMED else -1)
        self._files.disk.replace(self._files.path(CHECKSUM_SUFFIX), data)
        return list(map(self._files.path, TRANSACTION_FILES))


def _overlap(entries: AbortedEntries, start: int, end: int) -> Overlap:
    found = []
    for entry in entries.from_offset(start):
        if entry.first_offset < end:
            found.append(entry)
        if entry.last_stable_offset >= end:
            # All transactions that were aborted later started at or after this offset.
            return Overlap(found, is_complete=True)
    return Overlap(found, is_complete=False)
