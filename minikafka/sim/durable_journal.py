"""Works out which batches of a segment a node would have after a power loss and its replay.

This uses the node's own rules, so a round counts only if it is intact and has its file's current
salt, and an entry only if no later one voids it and if it continues the flushed batches.
"""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from minikafka.records.batch import walk
from minikafka.records.errors import CorruptRecordError
from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka.server.log.formats.checkpoints import PARTITION_METADATA, decode_partition_metadata
from minikafka.server.log.formats.journal import (
    BLOCK_BYTES,
    Header,
    LogId,
    Read,
    intact_rounds,
    locate_entries,
    read_header,
)
from minikafka.server.log.recovery.journal_index import LogEntries, missing_batches
from minikafka.sim.inode import FileNode
from minikafka.sim.names import Names


class DurableJournals:
    """The flushed content of the journals on one simulated disk."""

    def __init__(self, names: Names) -> None:
        self._names = names
        self._readers: dict[str, _Reader] = {}

    def replayed(self, segment_path: str) -> bytes:
        """Return a segment's flushed batches, followed by those that replay would append.

        The result is empty if the journal has nothing for the log, or could not bring it back.
        """
        folder, _, name = segment_path.rpartition("/")
        if not (entries := self._entries(folder)):
            return b""
        end_offset, epoch, kept = int(name.removesuffix(".log")), -1, b""
        topic_id = self._names.surely(f"{folder}/{PARTITION_METADATA}")
        segment = self._names.surely(segment_path)
        if isinstance(segment, FileNode) and isinstance(topic_id, FileNode) and topic_id.surely():
            kept = (
                segment.undamaged()[: segment.surely_size()]
                if segment.originals
                else segment.surely()
            )
        elif end_offset:
            return b""  # Replay creates only a log that begins at offset 0.
        size = 0
        with suppress(CorruptRecordError):  # Preallocated zeros can follow the batches.
            for position, header in walk(kept):
                end_offset, epoch = header.next_offset, header.partition_leader_epoch
                size = position + header.size_bytes
        parts = [kept[:size]]
        for entry in entries.beyond(end_offset):
            if (batches := missing_batches(entry, end_offset, epoch)) is None:
                break
            parts.append(batches)
            *_, (_, last) = walk(batches)
            end_offset, epoch = last.next_offset, last.partition_leader_epoch
        return b"".join(parts)

    def _entries(self, folder: str) -> LogEntries | None:
        directory = folder.rpartition("/")[0]
        found = (self._names.surely(f"{directory}/{JOURNAL_FOLDER}/{name}") for name in "01")
        files = [partial(_read_durable, each) for each in found if isinstance(each, FileNode)]
        topic_id = self._names.find(f"{folder}/{PARTITION_METADATA}")
        if not files or not isinstance(topic_id, FileNode):
            return None
        headers = [read_header(read) for read in files]
        if directory not in self._readers or self._readers[directory].headers != headers:
            self._readers[directory] = _Reader(files, headers)
        try:
            log_id = decode_partition_metadata(topic_id.undamaged()).bytes
        except ValueError:  # A power loss has emptied the file.
            return None
        return self._readers[directory].logs().get((log_id, int(folder.rpartition("-")[2])))


class _Reader:
    """Follows a journal until a header changes. Indexing it again for each commit is too slow."""

    def __init__(self, files: Sequence[Read], headers: list[Header | None]) -> None:
        self.headers = headers
        self._files = files
        self._oldest_first = sorted((each, number) for number, each in enumerate(headers) if each)
        self._positions = [BLOCK_BYTES] * len(files)
        self._logs: dict[LogId, LogEntries] = {}

    def logs(self) -> dict[LogId, LogEntries]:
        for header, number in self._oldest_first:
            for found in intact_rounds(self._files[number], header.salt, self._positions[number]):
                for log_id, start_offset, end_offset, position in locate_entries(found):
                    entries = self._logs.setdefault(log_id, LogEntries(self._files))
                    entries.add(start_offset, end_offset, number, position)
                end = found.position + len(found.entries)
                self._positions[number] = end + -end % BLOCK_BYTES
        return self._logs


def _read_durable(file: FileNode, size: int, position: int) -> bytes:
    return bytes(file.durable[position : position + size])
