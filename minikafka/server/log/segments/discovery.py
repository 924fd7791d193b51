"""Finds the segments in a log's directory, and completes or undoes an interrupted change."""

import logging
from collections.abc import Iterable

from minikafka.runtime.disk import Disk, FileStatus
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.batches import NoBatchError, scan_batches
from minikafka.server.log.formats.segment_files import (
    CHECKSUM_SUFFIX,
    CLEANED_SUFFIX,
    DAMAGE_SUFFIX,
    DELETED_SUFFIX,
    INDEX_SUFFIX,
    LOG_SUFFIX,
    SWAP_SUFFIX,
    TIME_INDEX_SUFFIX,
    TRANSACTION_INDEX_SUFFIX,
)
from minikafka.server.log.segments.gaps import GAP_SUFFIX
from minikafka.server.log.segments.inventory import conflicting_inventories
from minikafka.server.log.segments.segment import Segment

_LOG = logging.getLogger("minikafka.log")

_OFFSET_DIGITS = 20
_DAMAGE_TEXT_MAX = 300


def list_files(disk: Disk, directory: str) -> dict[str, FileStatus]:
    return {status.name: status for status in disk.scan(directory)}


def refresh_files(disk: Disk, directory: str, names: dict[str, FileStatus]) -> None:
    names.clear()
    names.update(list_files(disk, directory))


def remove_file(disk: Disk, directory: str, names: dict[str, FileStatus], name: str) -> None:
    """Delete the file `name` from the directory and from `names`, if it exists."""
    if names.pop(name, None) is not None:
        disk.unlink(f"{directory}/{name}")


def remove_leftovers(disk: Disk, directory: str, names: dict[str, FileStatus]) -> Steps[None]:
    """Delete the files that an interrupted segment deletion or compaction left in a partition
    directory.

    A `.log.swap` file is a fully written compacted segment, so it is kept. It replaces the segments
    that it was built from, and its offset and time indexes are rebuilt later.
    """
    for name in [name for name in names if name.endswith(LOG_SUFFIX + SWAP_SUFFIX)]:
        yield from _finish_swap(disk, directory, names, names[name])
    for name in list(names):
        if name.endswith((DELETED_SUFFIX, CLEANED_SUFFIX, SWAP_SUFFIX, ".tmp")):
            remove_file(disk, directory, names, name)
            yield


def remove_orphans(disk: Disk, directory: str, names: dict[str, FileStatus]) -> Steps[None]:
    """Delete the files that describe segments which no longer exist."""
    for name in conflicting_inventories(names):  # Opening the log creates a new one.
        remove_file(disk, directory, names, name)
    logs = set(offsets_of(names, LOG_SUFFIX))
    # Kafka and earlier releases leave these files behind when they delete a segment.
    unknown_to_kafka = {
        CHECKSUM_SUFFIX: set(offsets_of(names, CHECKSUM_SUFFIX)) - logs,
        DAMAGE_SUFFIX: set(offsets_of(names, DAMAGE_SUFFIX)) - logs,
        GAP_SUFFIX: {at for at in offsets_of(names, GAP_SUFFIX) if at < min(logs, default=at + 1)},
    }
    for suffix, offsets in unknown_to_kafka.items():
        for offset in sorted(offsets):
            remove_file(disk, directory, names, f"{offset:020d}{suffix}")
            yield
    for suffix in (INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX):
        for base in offsets_of(names, suffix):
            if base not in logs:
                _LOG.warning(
                    "%s/%020d%s: deleted this index because its segment has no .log file",
                    directory,
                    base,
                    suffix,
                )
                remove_file(disk, directory, names, f"{base:020d}{suffix}")


def _finish_swap(
    disk: Disk, directory: str, names: dict[str, FileStatus], swap: FileStatus
) -> Steps[None]:
    base = int(swap.name[:_OFFSET_DIGITS])
    path = f"{directory}/{swap.name}"
    end = base + 1
    file = disk.open(path, create=False)
    try:
        for _, header, _ in scan_batches(file, path, swap.size):
            end = header.next_offset
            yield
    except NoBatchError as fault:
        raise CorruptLogError(path, fault.position, fault.reason) from fault
    finally:
        file.close()
    for name in list(names):
        replaced = name[:_OFFSET_DIGITS].isdigit() and base <= int(name[:_OFFSET_DIGITS]) < end
        if replaced and name.endswith((LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX)):
            remove_file(disk, directory, names, name)
    # A `.txnindex` without a suffix stays, because it may be the new one. The old one is replaced
    # here, or else rebuilt because its checksum describes another `.log` file.
    for kind in (CHECKSUM_SUFFIX, TRANSACTION_INDEX_SUFFIX, LOG_SUFFIX):
        final = f"{base:020d}{kind}"
        if (found := names.pop(final + SWAP_SUFFIX, None)) is not None:
            disk.rename(f"{directory}/{found.name}", f"{directory}/{final}")
            names[final] = FileStatus(final, found.size, found.modified_ms, is_directory=False)


def attach_segments(disk: Disk, directory: str, names: dict[str, FileStatus]) -> list[Segment]:
    """Create a `Segment` for each `.log` file in `names`, in order, without opening the files."""
    segments = []
    for base in sorted(offsets_of(names, LOG_SUFFIX)):
        stem = f"{base:020d}"
        status = names[stem + LOG_SUFFIX]
        segment = Segment(
            disk,
            directory,
            base,
            status.size,
            status.modified_ms,
            has_transaction_index=stem + TRANSACTION_INDEX_SUFFIX in names,
        )
        segment.indexes.is_written = (
            stem + INDEX_SUFFIX in names and stem + TIME_INDEX_SUFFIX in names
        )
        segments.append(segment)
    return segments


def read_checksums(segments: list[Segment], names: dict[str, FileStatus]) -> Steps[None]:
    """Read the checksums of the transaction indexes, before anything is appended to them."""
    for segment in segments:
        if f"{segment.base_offset:020d}{CHECKSUM_SUFFIX}" in names:
            yield segment.files.prefetch(CHECKSUM_SUFFIX)
            segment.transaction_index.read_checksum(segment.size)


def read_known_damage(segments: list[Segment], names: dict[str, FileStatus]) -> None:
    """Mark the segments in which an earlier run has found damage."""
    for segment in segments:
        if not segment.damage and f"{segment.base_offset:020d}{DAMAGE_SUFFIX}" in names:
            text = segment.files.read(DAMAGE_SUFFIX).decode(errors="replace").strip("\0\n")
            segment.damage = text[:_DAMAGE_TEXT_MAX] or "an earlier run found damage"


def offsets_of(names: Iterable[str], suffix: str) -> list[int]:
    length = _OFFSET_DIGITS + len(suffix)
    return [
        int(name[:_OFFSET_DIGITS])
        for name in names
        if len(name) == length and name.endswith(suffix) and name[:_OFFSET_DIGITS].isdigit()
    ]
